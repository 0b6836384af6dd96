#include "core/state/inferred_types.hpp"

#include "protocol/byte_reader.hpp"

#include <algorithm>
#include <charconv>
#include <functional>

namespace pgtorii::core {

bool has_undeclared_parameter(std::string_view sql, std::span<const std::uint32_t> declared)
{
    constexpr std::uint32_t unknown_type = 705;
    if (std::ranges::any_of(declared, [](auto type) { return type == 0 || type == unknown_type; }))
        return true;
    // A "$1" in a literal or a comment counts, too. That only costs a Describe.
    for (auto at = sql.find('$'); at != std::string_view::npos; at = sql.find('$', at + 1)) {
        std::size_t number = 0;
        std::from_chars(sql.data() + at + 1, sql.data() + sql.size(), number);
        if (number > declared.size()) return true;
    }
    return false;
}

inferred_types::inferred_types(std::span<const std::byte> description,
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
