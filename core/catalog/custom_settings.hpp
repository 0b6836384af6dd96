#pragma once

#include "core/base/clock.hpp"

#include <cstdint>
#include <memory>
#include <mutex>
#include <set>
#include <span>
#include <string>
#include <string_view>

namespace pgtorii::core {

/// The custom settings ("app.user") that the code of one database names. PostgreSQL does not list
/// them, so a session state check asks for each by name. Any thread.
///
/// Analyzed code adds its names before it runs. A scan of all source code in the database adds the
/// names of code that runs without analysis, from dynamic SQL or DO.
class custom_settings {
public:
    struct known {
        std::string sql;  ///< The expression for the session state check, with a leading comma.
        /// A query for the names that the server has defined, separated by \\x01. Empty if there
        /// are no names.
        std::string names_sql;
        bool has_computed_name = false;  ///< Some code computes the name of a setting.
        bool are_too_many = false;  ///< There are too many names to check; both texts are empty.
        bool has_dblink = false;    ///< The scan has found that extension.
    };
    using known_ptr = std::shared_ptr<const known>;

    /// Returns an SQL expression, with a leading comma, that lists the values of these settings.
    static std::string values_sql(std::span<const std::string_view> names);

    /// Returns the SQL for the known settings, or null if the database's code must be scanned
    /// first.
    known_ptr find(clock::time_point now) const;
    /// Takes the DataRow bodies of queries::setting_sources, which was sent at `began`.
    known_ptr add_scan_result(std::span<const std::string> rows, clock::time_point began);
    void add_analyzed(std::span<const std::string> names, bool has_computed_name);
    /// Requires a new scan of the sources once the last one is `age` old.
    void expire(clock::duration age);

private:
    struct name_set {
        std::set<std::string> names;
        bool has_computed_name = false;
        bool has_dblink = false;
    };
    void publish();

    mutable std::mutex mutex_;
    name_set scanned_;
    name_set analyzed_;
    known_ptr known_;
    clock::time_point scanned_at_{};
    clock::time_point expired_at_{};  // a scan that began earlier is already outdated
    clock::time_point due_at_{};      // when the next scan is required
};

}  // namespace pgtorii::core
