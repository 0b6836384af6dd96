#pragma once

#include "core/base/clock.hpp"

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <unordered_map>

namespace pgtorii::core {

/// Settings of users' own ("app.user") that the functions of a database name. No list of the server
/// shows which of them a session has set: an audit asks for each by its name. One worker's.
class custom_settings {
public:
    struct known {
        std::string sql;  ///< What an audit asks besides, with a comma before it.
        /// Asks which of them the server knows, whatever their values: names with '\\x01' between.
        /// Empty: there are none.
        std::string names_sql;
        bool may_be_any = false;  ///< A function sets one by a name that it is given.
        std::uint64_t id = 0;     ///< Another one for other names.
    };

    /// Like known::sql, for these names.
    static std::string values_sql(std::span<const std::string_view> names);

    /// What to ask a server, and its answer to take to learn().
    static std::string_view question();

    /// Null: not known (any more). `generation`: of the database's catalog. Valid until the next
    /// learn().
    const known* find(const std::string& database, std::uint64_t generation,
                      clock::time_point now) const;
    const known& learn(const std::string& database, std::uint64_t generation, clock::time_point now,
                       std::string_view answer);
    /// Of what is known, or was known last; zero: nothing.
    std::uint64_t id_of(const std::string& database) const
    {
        const auto found = by_database_.find(database);
        return found == by_database_.end() ? 0 : found->second.names.id;
    }

private:
    struct entry {
        known names;
        std::string answer;
        std::uint64_t generation = 0;
        clock::time_point ends_at{};
    };
    std::unordered_map<std::string, entry> by_database_;
    std::uint64_t last_id_ = 0;
};

}  // namespace pgtorii::core
