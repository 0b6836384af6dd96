#pragma once

#include <cstdint>
#include <functional>
#include <string_view>

namespace pgtorii::routing {

/// A set of object names without their schemas, with one bit for many names. DDL concerns a catalog
/// entry, or a statement under way, only if their masks have a bit in common.
using name_mask = std::uint64_t;

inline constexpr name_mask all_names = ~name_mask{0};
/// Stands for objects that can change with a table of another name: members of an inheritance tree,
/// tables that foreign keys refer to, sequences, indexes and composite types.
inline constexpr name_mask dependent_objects = name_mask{1} << 63U;

inline name_mask mask_of(std::string_view name)
{
    // A name beyond ASCII differs between encodings, and one with a dot looks like a qualified one.
    name.remove_prefix(name.rfind('.') + 1);
    for (const char each : name) {
        if (static_cast<unsigned char>(each) >= 0x80) return 1;
    }
    return name_mask{1} << (std::hash<std::string_view>{}(name) % 63);
}

}  // namespace pgtorii::routing
