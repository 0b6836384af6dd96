#pragma once

#include <cstdint>
#include <functional>
#include <string_view>

namespace pgtorii::routing {

/// A Bloom filter of object names without their schemas: a name has one bit in each of two fields.
/// DDL affects a catalog entry, or a running statement, only if their masks overlap().
using name_mask = std::uint64_t;

inline constexpr unsigned name_field_bits = 30;
inline constexpr name_mask low_name_field = (name_mask{1} << name_field_bits) - 1;
inline constexpr name_mask high_name_field = low_name_field << name_field_bits;

inline constexpr name_mask all_names = ~name_mask{0};
/// Stands for what every statement depends on: casts, event triggers, and the use of schemas.
inline constexpr name_mask environment_objects = name_mask{1} << 62U;
/// Stands for partitions, inheritance children and their parents, which change with each other.
inline constexpr name_mask tree_members = name_mask{1} << 61U;
/// Stands for objects that can change with a table of another name, but gain no code that way:
/// tables that foreign keys refer to, sequences, indexes and composite types.
inline constexpr name_mask dependent_objects = name_mask{1} << 63U;
/// Stands for whatever a DROP ... CASCADE can remove or change. That adds no code to a statement,
/// unless it uncovers an object of the same name later in the search_path.
inline constexpr name_mask droppable_objects = name_mask{1} << 60U;
/// The bits that stand for classes of objects instead of names.
inline constexpr name_mask object_classes = ~(low_name_field | high_name_field);

inline name_mask mask_of(std::string_view name)
{
    // Hash only the part after the last dot, which may end a schema. All non-ASCII names share one
    // hash, because their bytes differ between encodings.
    name.remove_prefix(name.rfind('.') + 1);
    auto hash = std::hash<std::string_view>{}(name);
    for (const char each : name) {
        if (static_cast<unsigned char>(each) >= 0x80) hash = 0;
    }
    return name_mask{1} << (hash % name_field_bits) |
           name_mask{1} << (name_field_bits + hash / name_field_bits % name_field_bits);
}

/// Returns true if two sets may have a member in common.
inline bool overlap(name_mask one, name_mask other)
{
    const auto both = one & other;
    return (both & object_classes) != 0 ||
           ((both & low_name_field) != 0 && (both & high_name_field) != 0);
}

}  // namespace pgtorii::routing
