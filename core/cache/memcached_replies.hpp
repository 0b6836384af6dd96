#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <unordered_map>

namespace pgtorii::core {

/// What memcached answers to one `get` of its text protocol. Pure.
class memcached_answer {
public:
    using values = std::unordered_map<std::string, std::string>;

    /// Takes its part of `input` away. False: more has to come.
    bool take(std::string& input);
    /// It has said something else; the connection is of no use any more.
    bool is_broken() const { return is_broken_; }
    const values& found() const { return found_; }

    /// More than memcached keeps in one item.
    static constexpr std::size_t value_bytes_max = std::size_t{16} * 1024 * 1024;

private:
    values found_;
    bool is_broken_ = false;
};

/// The name of an item that belongs to a generation. `kind`: 'r' a result, 'v' a table's version,
/// 'w' its count of writers, 'm' the list of members, 'l' a member's lease.
std::string item_name(std::string_view generation, char kind, std::string_view rest);
/// Returns null if memcached has not sent this item.
const std::string* value_of(const memcached_answer::values& found, const std::string& name);

/// `set`, which is not answered. `seconds`: zero: until there is no room.
std::string set_command(std::string_view name, std::string_view value, long seconds = 0);
/// `add`, `append`, `incr` and `decr`, which are not answered either.
std::string add_command(std::string_view name, std::string_view value);
std::string append_command(std::string_view name, std::string_view value);
std::string count_command(std::string_view name, bool is_up, std::uint64_t by = 1);

}  // namespace pgtorii::core
