#pragma once

#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <string>
#include <string_view>
#include <vector>

/// File operations that survive a power failure. All throw std::runtime_error.
namespace pgtorii::admin::rejoin {

namespace fs = std::filesystem;

/// The names of temporary files and directories begin with this.
inline constexpr std::string_view temporary_prefix = "pgtorii_rejoin";

/// Reads at most `size` bytes of a file; none if the file does not exist.
std::string read_bytes(const fs::path& file, std::uint64_t offset = 0, std::size_t size = 16 << 20);
/// Creates or replaces a file atomically. It follows a symbolic link, and keeps the permissions.
/// Unlike config::replace_file, it gives a new file the data directory's mode, fails if the
/// directory cannot be flushed, and uses a temporary name that a resumed rejoin recognizes.
void replace_file(const fs::path& file, std::string_view contents);
/// Creates or replaces a symbolic link atomically.
void replace_link(const fs::path& link, const fs::path& target);
/// Creates a directory and its parents, unless they exist.
void create_directory_durably(const fs::path& directory);
/// Flushes a file, or the entries of a directory.
void flush_path(const fs::path& path);
/// Returns the entries of a directory; none if it does not exist.
std::vector<fs::path> entries_of(const fs::path& directory);
/// Copies a file, which may exist already. The caller flushes the directory.
void copy_file_durably(const fs::path& from, const fs::path& to);
enum class hard_links : std::uint8_t { never, where_possible };
/// Duplicates a file, link or tree, and creates the parents of `to`. Directories are merged.
void duplicate(const fs::path& from, const fs::path& to, hard_links links);
/// Whether `path` is `directory` or lies below it, after resolving symbolic links.
bool is_within(const fs::path& path, const fs::path& directory);

}  // namespace pgtorii::admin::rejoin
