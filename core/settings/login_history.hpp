#pragma once

#include "core/base/clock.hpp"
#include "core/settings/login_query.hpp"

#include <map>
#include <mutex>

namespace pgtorii::core {

/// The defaults that each server last gave to a login with a given startup message. Any thread.
class login_history {
public:
    struct entry {
        login_defaults_ptr defaults;  ///< Null if they are unknown.
        login_query::method method = login_query::method::by_database;
        clock::time_point seen_at = clock::time_point::min();  ///< When that login began.
        std::int64_t last_load = 0;  ///< The latest login_defaults::loaded_at of any connection.
        /// When a login last found that the server had reloaded its configuration.
        clock::time_point reloaded_at = clock::time_point::min();
    };

    entry at(int node) const;
    /// Returns true if a server has ever had two versions of the defaults.
    bool has_changed() const;
    void note_reload(int node, clock::time_point now);
    void note_login(int node, login_defaults_ptr found, login_query::method how,
                    clock::time_point began);

    // A check asks a pooled connection whether a new one would get the same defaults.

    /// Returns true if no check is under way. The caller then makes one.
    bool begin_check(clock::time_point now);
    /// Returns true if the answer shows that the server's defaults are still the recorded ones.
    bool confirm(int node, const login_defaults& answer);
    void end_check();
    /// Returns when the last finished check began, whatever its result.
    clock::time_point checked_at() const;

private:
    mutable std::mutex mutex_;
    std::map<int, entry> entries_;  // by node
    clock::time_point check_began_ = clock::time_point::min();
    clock::time_point checked_at_ = clock::time_point::min();
    bool is_checking_ = false;
    bool has_changed_ = false;
};

}  // namespace pgtorii::core
