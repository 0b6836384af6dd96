#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace pgtorii::ha {

// The archive may hold WAL that an old primary has written past the fork. A standby that has not
// reached the new timeline would restore that and diverge, so its restore_command gets a prefix.

/// Returns a command that refuses `segment`, a file name, and the later segments of its timeline.
std::string with_archive_guard(const std::string& restore_command, std::string_view segment);
std::string without_archive_guard(const std::string& restore_command);
bool guards_timeline(const std::string& restore_command, std::uint32_t timeline);

}  // namespace pgtorii::ha
