#include "core/prepared/inferred_types.hpp"

#include "protocol/byte_reader.hpp"

#include <algorithm>
#include <charconv>
#include <functional>

namespace pgtorii::core {

namespace {

bool is_left_to_server(std::uint32_t type)
{
    constexpr std::uint32_t unknown_type = 705;
    return type == 0 || type == unknown_type;
}

}  // namespace

bool has_parameter_beyond(std::string_view sql, std::size_t count)
{
    // A "$1" in a literal or a comment counts, too. That only costs a Describe.
    for (auto at = sql.find('$'); at != std::string_view::npos; at = sql.find('$', at + 1)) {
        std::size_t number = 0;
        std::from_chars(sql.data() + at + 1, sql.data() + sql.size(), number);
        if (number > count) return true;
    }
    return false;
}

bool has_undeclared_parameter(std::string_view sql, std::span<const std::uint32_t> declared)
{
    return std::ranges::any_of(declared, is_left_to_server) ||
           has_parameter_beyond(sql, declared.size());
}

void inferred_types::on_bind(std::span<const std::byte> formats,
                             std::span<const std::uint32_t> declared)
{
    protocol::byte_reader in{formats};
    const std::size_t count = in.uint16();
    for (std::size_t i = 0; i < count && !are_required_; ++i) {
        // A single code applies to all parameters.
        are_required_ = in.uint16() != 0 &&
                        (count == 1 || i >= declared.size() || is_left_to_server(declared[i]));
    }
    if (in.error()) are_required_ = true;
}

void inferred_types::learn(std::span<const std::byte> description,
                           std::span<const std::uint32_t> declared, bool have_same_oids)
{
    constexpr std::uint32_t first_unstable_oid = 10'000;  // PostgreSQL's FirstGenbkiObjectId
    protocol::byte_reader in{description};
    const std::size_t count = in.uint16();
    if (in.error() || in.rest().size() != count * sizeof(std::uint32_t)) return;
    oids_.assign(declared.begin(), declared.end());
    oids_.resize(count);
    for (auto& each : oids_) {
        if (const auto oid = in.uint32(); have_same_oids || oid < first_unstable_oid) each = oid;
    }
    hash_ = std::hash<std::string_view>{}(protocol::as_text(std::as_bytes(oids()))) | 1U;
}

}  // namespace pgtorii::core
