#include "ha/failover/failover_forecast.hpp"

#include <catch2/catch.hpp>

namespace pgtorii::ha {

TEST_CASE("A confirmation that is newer than the probes is no obstacle while its standby streams")
{
    cluster_evidence observed;
    cluster_record record{.primary = 0, .has_history = true, .timeline = 1};
    for (const int id : {0, 1}) {
        auto& server = observed.servers.emplace_back();
        server.config.id = id;
        server.config.application_name = id == 0 ? "first" : "second";
        server.config.is_configured = server.answers = server.has_facts = true;
        server.facts.timeline = 1;
        server.facts.may_alter_system = true;
        record.edit(id).history = node_history::current;
    }
    auto& primary = observed.servers[0].facts;
    primary.lsn = primary.flushed_lsn = 1100;
    primary.receivers.push_back({.application_name = "second",
                                 .state = "streaming",
                                 .sync_state = "sync",
                                 .flush_lsn = 1000});
    auto& standby = observed.servers[1].facts;
    standby.in_recovery = standby.is_receiving = true;
    standby.lsn = standby.received_lsn = 1000;
    record.lsn = 1250;
    record.edit(1).sync = sync_role::member;
    record.sync.count = 1;
    record.sync.is_owned = true;
    record.sync.confirmed_lsn = 1200;
    failover_config config;
    config.auto_promote = true;

    CHECK(forecast_failover(record, observed, config).obstacle.empty());
    standby.is_receiving = false;
    CHECK_THAT(forecast_failover(record, observed, config).obstacle,
               Catch::Contains("lacks WAL that synchronous standbys have confirmed"));
}

}  // namespace pgtorii::ha
