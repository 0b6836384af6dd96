#pragma once

#include "test/unit/ha/failover/search_schedules.hpp"

namespace pgtorii::ha::test::search {

using enum fault::kind;

inline bool at_once(const server_group&)
{
    return true;
}

/// Returns whether a failover has disabled node 2's primary_conninfo ("sealed" the standby).
inline bool when_sealed(const server_group& db)
{
    return !db[2].loaded.seal.empty();
}

inline const scenario first_start{"first start", {}, 0};
inline const scenario primary_crashes{"the primary crashes and returns",
                                      {{{crash, 0}}, {{crash, 0}}}};
inline const scenario primary_isolated{"the primary is isolated", {{{isolate, 0}}}};
inline const scenario standby_isolated{"a standby is isolated and returns",
                                       {{{isolate, 2}}, {{isolate, 2}}}};
inline const scenario standby_stalls{"a standby stalls", {{{cut, 1}}}};
inline const scenario last_standby{
    "the last standby crashes and returns", {{{crash, 2}}, {{crash, 1}}, {{crash, 1}}}, 2};
inline const scenario two_servers{
    "a failover to the last standby", {{{isolate, 2}}, {{isolate, 0}}}, 2};
inline const scenario partition{"a standby is isolated with the primary and returns",
                                {{{isolate, 0}}, {{isolate, 2}, at_once}, {{isolate, 2}}},
                                2};
inline const scenario canceled_failover{
    "a failover is canceled and repeated",
    {{{isolate, 0}}, {{isolate, 0}, when_sealed}, {{isolate, 0}}},
    2};
inline const scenario second_failover{"a second failover", {{{isolate, 0}}, {{isolate}}}, 2};

inline const std::array all_scenarios{
    first_start,  primary_crashes, primary_isolated, standby_isolated,  standby_stalls,
    last_standby, two_servers,     partition,        canceled_failover, second_failover};

inline const std::vector<fault> leader_faults{{new_leader}, {resume}};

inline std::vector<fault> all_faults()
{
    std::vector<fault> faults{{timers}, {slow_order}, {timeout}, {restart}, {new_leader}, {resume}};
    for (const auto what : {crash, isolate, cut, stale_probe}) {
        for (const int id : node_ids) faults.push_back({what, id});
    }
    return faults;
}

inline cluster_config config_for(bool is_strict, int node_count)
{
    cluster_config result;
    result.failover = {.is_managed = true,
                       .auto_promote = true,
                       .startup_grace = 3s,
                       .synchronous_mode =
                           is_strict ? config::sync_mode::strict : config::sync_mode::on,
                       .synchronous_node_count = node_count,
                       .synchronizes_slots = false};
    for (const int id : node_ids) {
        auto& node = result.nodes.emplace_back();
        node.id = id;
        node.hostname = node.application_name = name_of(id);
        node.port = 5432;
    }
    return result;
}

}  // namespace pgtorii::ha::test::search
