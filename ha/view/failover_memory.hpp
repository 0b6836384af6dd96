#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace pgtorii::ha {

/// The part of cluster_record that every version of pgtorii_ha and of the watchdog's messages has.
struct failover_memory {
    std::uint64_t epoch = 0;  ///< Grows whenever a server is named that is to become the primary.
    int primary = -1;         ///< The last one that was seen.
    int candidate = -1;       ///< Told to become the primary in this epoch, and not seen as it yet.
    friend bool operator==(const failover_memory&, const failover_memory&) = default;
};

/// Version 1 of the file "pgtorii_ha" in work_dir: lines of a name and a number, the first of
/// which is the version of this form, the last a checksum.
struct failover_file {
    static constexpr std::string_view name = "pgtorii_ha";
    static constexpr int version = 1;
};

std::string text_of(const failover_memory& memory);
/// Nothing: it is damaged, or of a later version.
std::optional<failover_memory> read_failover_memory(std::string_view text);

}  // namespace pgtorii::ha
