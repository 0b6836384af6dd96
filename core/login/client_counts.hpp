#pragma once

#include "config/parameters/settings.hpp"

#include <cstddef>
#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>

namespace pgtorii::core {

/// Counts the authenticated clients of each user and database, for user_client_limit_list and
/// database_client_limit_list. Names without a limit are counted too, because a reload may give
/// them one. Any thread.
class client_counts {
public:
    struct reached_limit {
        bool is_user_limit = false;  ///< False for the limit of the database.
        std::size_t count = 0;
    };

    /// Counts a client, or returns the limit that forbids it.
    std::optional<reached_limit> add(const config::settings& settings, std::string_view user,
                                     std::string_view database);
    void remove(std::string_view user, std::string_view database);

private:
    using by_name = std::map<std::string, std::size_t, std::less<>>;

    std::mutex mutex_;
    by_name users_;
    by_name databases_;
};

}  // namespace pgtorii::core
