#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::ha {

/// A value of synchronous_standby_names. FIRST and ANY are not distinguished: a potential standby
/// takes over at once, so that any listed one may have confirmed a commit.
struct standby_names {
    int count = 0;                     ///< Zero: replication is asynchronous.
    std::vector<std::string> names{};  ///< As normalized_name() returns them; "*" matches all.

    bool matches(std::string_view application_name) const;
};

/// Parses a value that PostgreSQL has accepted. Source: runtime-config-replication.
standby_names parse_standby_names(std::string_view setting);

/// PostgreSQL compares standby names without case, and keeps 63 bytes of an application_name.
std::string normalized_name(std::string_view name);

}  // namespace pgtorii::ha
