#pragma once

#include "admin/check/check_facts.hpp"
#include "admin/check/check_findings.hpp"
#include "ha/record/cluster_record.hpp"

#include <vector>

namespace pgtorii::admin::check {

/// The contents of the state files pgtorii_ha and pgpool_status, combined as at startup.
struct stored_state {
    ha::cluster_record record;
    bool is_corrupt = false;
};

stored_state read_stored_state(const configuration& conf);

/// Finds the servers that respond, but that pgtorii will not use because of its stored state.
std::vector<config::diagnostic> check_state(const configuration& conf, const cluster_facts& facts,
                                            const stored_state& stored, bool is_running);

}  // namespace pgtorii::admin::check
