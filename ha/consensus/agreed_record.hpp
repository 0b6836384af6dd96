#pragma once

#include "ha/consensus/agreed_state.hpp"
#include "ha/record/cluster_record.hpp"

#include <string>
#include <string_view>

/// The cluster record as a part of the state that a watchdog agrees on.
///
/// Nodes that write version 2 of pgtorii_ha refuse a message with any new field. They store and
/// relay agreed_plan::steps without reading them, so the record travels there, and the older fields
/// repeat what those nodes act on. When such a node leads and changes the primary, it drops the
/// steps, and the record is rebuilt from the older fields and from probes.
namespace pgtorii::ha {

agreed_state with_record(agreed_state state, const cluster_record& record);

/// Extracts the cluster record. If `state` has none, builds one without a history from the older
/// fields.
cluster_record record_of(const agreed_state& state);

/// Applies the detached nodes of agreed_state::servers, which every version keeps current.
void apply_detached_nodes(cluster_record& record, const agreed_state& state);

/// Removes the record from the plan's steps and returns its text; empty if there is none.
std::string take_record_text(agreed_plan& plan);
/// Stores the record's text in the plan's steps. `text` is at most record_bytes_max long.
void put_record_text(agreed_plan& plan, std::string_view text);

}  // namespace pgtorii::ha
