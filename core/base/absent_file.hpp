#pragma once

#include <filesystem>
#include <system_error>

namespace pgtorii {

/// Returns true if the file certainly does not exist. After any other error, such as a missing
/// permission, it returns false, so that the attempt to read the file reports the cause.
inline bool is_absent_file(const std::filesystem::path& path)
{
    std::error_code failure;
    return std::filesystem::status(path, failure).type() == std::filesystem::file_type::not_found;
}

}  // namespace pgtorii
