#pragma once

#include "ha/consensus/agreed_state.hpp"
#include "ha/consensus/watchdog_message.hpp"
#include "ha/consensus/watchdog_node_list.hpp"

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace pgtorii::ha {

/// The state that a watchdog node keeps on disk. Without it, the node might vote twice in a term,
/// or for a leader that lacks the latest decisions.
struct persistent_state {
    file_condition memory = file_condition::fresh;  ///< Whether the other fields can be trusted.
    int self = -1;  ///< The node that wrote it; -1 if it was written without a watchdog.
    watchdog_node_list members{};  ///< The voting nodes; empty before the first start.
    bool is_settled = true;        ///< All of those nodes are known to have had this list.
    /// The nodes that were removed from the list, and how many of them would be a quorum under an
    /// old list. Both are cleared when the new list is settled.
    watchdog_node_list former{};
    std::size_t former_majority = 0;
    std::uint64_t term = 0;
    int vote = -1;  ///< The node that got this node's vote in `term`.
    agreed_state state{};
    friend bool operator==(const persistent_state&, const persistent_state&) = default;
};

/// Returns the text of the file "pgtorii_ha" in version 3. Version 2 lacks the line "record"; for
/// version 1, see basic_record.hpp.
std::string text_of(const persistent_state& memory);

/// Parses any known version; an empty text means that there is no file. A corrupt text or a later
/// version yields file_condition::lost.
persistent_state read_persistent_state(std::string_view text);

}  // namespace pgtorii::ha
