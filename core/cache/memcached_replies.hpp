#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <unordered_map>

namespace pgtorii::core {

/// Parses memcached's response to one `get` of its text protocol. No I/O.
class memcached_response {
public:
    using values = std::unordered_map<std::string, std::string>;

    /// Consumes the response from `input`. Returns false if the response is incomplete.
    bool take(std::string& input);
    /// Returns true after a protocol violation, which makes the connection unusable.
    bool is_broken() const { return is_broken_; }
    const values& found() const { return found_; }

    /// This exceeds the size of any memcached item.
    static constexpr std::size_t value_bytes_max = std::size_t{16} * 1024 * 1024;

private:
    values found_;
    bool is_broken_ = false;
};

/// Returns the name of a memcached item. `generation` is a random token that is replaced to
/// invalidate the whole cache. `kind` is 'r' for a result, 'v' for a table's version, 'w' for its
/// count of writers, 'm' for the list of pgtorii processes, or 'l' for the expiring list of tables
/// that one process is writing (its lease).
std::string item_name(std::string_view generation, char kind, std::string_view rest);
/// Returns null if memcached has not sent this item.
const std::string* value_of(const memcached_response::values& found, const std::string& name);

/// Returns a `set` command with noreply. With zero `seconds`, the item stays until it is evicted.
std::string set_command(std::string_view name, std::string_view value, long seconds = 0);
/// These return `add`, `append`, `incr` and `decr` commands with noreply.
std::string add_command(std::string_view name, std::string_view value);
std::string append_command(std::string_view name, std::string_view value);
std::string count_command(std::string_view name, bool increments, std::uint64_t by = 1);

}  // namespace pgtorii::core
