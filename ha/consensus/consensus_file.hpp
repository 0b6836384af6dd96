#pragma once

#include "ha/consensus/agreed_state.hpp"
#include "ha/consensus/member_list.hpp"
#include "ha/consensus/member_message.hpp"

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace pgtorii::ha {

/// What a member must not forget: with another memory it might vote twice, or for a leader that
/// doesn't know the last decisions.
struct consensus_memory {
    recall memory = recall::fresh;
    int self = -1;           ///< Whose memory it is. -1: one pgtorii alone wrote it.
    member_list members{};   ///< By which it votes. Empty: it had none yet.
    bool is_settled = true;  ///< All of them were known to have that list.
    /// Members of earlier lists that are on it no more, until it is settled; and how many of them
    /// could still decide something among themselves.
    member_list former{};
    std::size_t former_majority = 0;
    std::uint64_t term = 0;
    int vote = -1;  ///< Who got it in this term.
    agreed_state state{};
    friend bool operator==(const consensus_memory&, const consensus_memory&) = default;
};

/// Version 3 of the file "pgtorii_ha". Version 2 lacks the line "record", and version 1 is what
/// failover_memory.hpp has.
std::string text_of(const consensus_memory& memory);

/// Reads any version; an empty text is no file. What is damaged, or of a later version, gives a
/// memory that is `lost`.
consensus_memory read_consensus_memory(std::string_view text);

}  // namespace pgtorii::ha
