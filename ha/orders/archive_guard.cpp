#include "ha/orders/archive_guard.hpp"

#include <fmt/format.h>

namespace pgtorii::ha {
namespace {

constexpr std::string_view guard_begin = ": pgtorii_fork; ";
constexpr std::string_view guard_end = " esac; ";

}  // namespace

std::string with_archive_guard(const std::string& restore_command, std::string_view segment)
{
    return fmt::format(
        "{}case %f in {}[0-9A-F]*) LC_ALL=C expr x%f \"<\" x{} >/dev/null || exit 1;;{}{}",
        guard_begin, segment.substr(0, 8), segment, guard_end,
        without_archive_guard(restore_command));
}

std::string without_archive_guard(const std::string& restore_command)
{
    const auto end = restore_command.find(guard_end);
    return restore_command.starts_with(guard_begin) && end != std::string::npos
               ? restore_command.substr(end + guard_end.size())
               : restore_command;
}

bool guards_timeline(const std::string& restore_command, std::uint32_t timeline)
{
    return restore_command.starts_with(fmt::format("{}case %f in {:08X}", guard_begin, timeline));
}

}  // namespace pgtorii::ha
