#pragma once

#include "config/parameters/parameter.hpp"

#include <span>
#include <type_traits>

namespace pgtorii::config {

/// The words of each enumeration of settings.hpp, in the order in which they are listed. The first
/// word of a number is the one that SHOW prints.
namespace word_lists {

template <class Enum>
constexpr word named(std::string_view text, Enum number, bool is_alias = false)
{
    return {text, static_cast<std::int64_t>(number), is_alias};
}

constexpr word refused(word of)
{
    of.is_refused = true;
    return of;
}

// Pgpool-II prints "debug" for debug2, so the alias stands first.
inline constexpr word message_levels[] = {
    named("debug5", message_level::debug5),   named("debug4", message_level::debug4),
    named("debug3", message_level::debug3),   named("debug", message_level::debug2, true),
    named("debug2", message_level::debug2),   named("debug1", message_level::debug1),
    named("info", message_level::info),       named("notice", message_level::notice),
    named("warning", message_level::warning), named("error", message_level::error),
    named("log", message_level::log),         named("fatal", message_level::fatal),
    named("panic", message_level::panic),
};
inline constexpr word clustering_modes[] = {
    named("streaming_replication", clustering_mode::streaming_replication),
    refused(named("native_replication", clustering_mode::native_replication)),
    named("logical_replication", clustering_mode::logical_replication),
    named("slony", clustering_mode::logical_replication, true),
    named("raw", clustering_mode::raw),
    refused(named("snapshot_isolation", clustering_mode::snapshot_isolation)),
};
inline constexpr word management_modes[] = {
    named("static", management_mode::static_),
    named("dynamic", management_mode::dynamic),
};
inline constexpr word management_strategies[] = {
    named("aggressive", management_strategy::aggressive),
    named("gentle", management_strategy::gentle),
    named("lazy", management_strategy::lazy),
};
inline constexpr word message_details[] = {
    named("none", message_detail::none),
    named("terse", message_detail::terse),
    named("verbose", message_detail::verbose),
};
inline constexpr word verbosities[] = {
    named("terse", verbosity::terse),
    named("default", verbosity::default_),
    named("verbose", verbosity::verbose),
};
inline constexpr word facilities[] = {
    named("LOCAL0", facility::local0), named("LOCAL1", facility::local1),
    named("LOCAL2", facility::local2), named("LOCAL3", facility::local3),
    named("LOCAL4", facility::local4), named("LOCAL5", facility::local5),
    named("LOCAL6", facility::local6), named("LOCAL7", facility::local7),
};
inline constexpr word write_effects[] = {
    named("off", write_effect::off),
    named("transaction", write_effect::transaction),
    named("trans_transaction", write_effect::trans_transaction),
    named("always", write_effect::always),
    named("dml_adaptive", write_effect::dml_adaptive),
    named("dml_adaptive_global", write_effect::dml_adaptive_global),
};
inline constexpr word delay_loggings[] = {
    named("always", delay_logging::always),
    named("if_over_threshold", delay_logging::if_over_threshold),
    named("none", delay_logging::none),
};
inline constexpr word lifechecks[] = {
    named("query", lifecheck::query),
    named("heartbeat", lifecheck::heartbeat),
    named("external", lifecheck::external),
};
inline constexpr word cache_stores[] = {
    named("shmem", cache_store::shmem),
    named("memcached", cache_store::memcached),
};
inline constexpr word balance_policies[] = {
    named("weighted", balance_policy::weighted),
    named("least_busy", balance_policy::least_busy),
};
inline constexpr word causalities[] = {
    named("off", causality::off),
    named("session", causality::session),
    named("global", causality::global),
    named("cluster", causality::cluster),
};
inline constexpr word discovery_sources[] = {
    named("off", discovery_source::off),
    named("dns", discovery_source::dns),
    named("patroni", discovery_source::patroni),
    named("query", discovery_source::query),
};
inline constexpr word candidate_rules[] = {
    named("lsn", candidate_rule::lsn),
    named("main", candidate_rule::main),
};
inline constexpr word sync_modes[] = {
    named("off", sync_mode::off),
    named("on", sync_mode::on),
    named("strict", sync_mode::strict),
};
inline constexpr word sync_guards[] = {
    named("auto", sync_guard::automatic),
    named("on", sync_guard::on),
    named("off", sync_guard::off),
};
inline constexpr word failover_managers[] = {
    named("builtin", failover_manager::builtin),
    named("patroni", failover_manager::patroni),
    named("none", failover_manager::none),
};
inline constexpr word pool_modes[] = {
    named("session", pool_mode::session),
    named("transaction", pool_mode::transaction),
    named("statement", pool_mode::statement),
};
inline constexpr word unknown_function_policies[] = {
    named("audit", unknown_function_policy::audit),
    named("pin", unknown_function_policy::pin),
    named("trust", unknown_function_policy::trust),
};
inline constexpr word pid_sources[] = {
    named("auto", pid_source::automatic),
    named("session", pid_source::session),
    named("server", pid_source::server),
};
inline constexpr word temp_table_checks[] = {
    named("catalog", temp_table_check::catalog), named("on", temp_table_check::catalog, true),
    named("trace", temp_table_check::trace),     named("none", temp_table_check::none),
    named("off", temp_table_check::none, true),
};
inline constexpr word catalog_nodes[] = {
    named("primary", catalog_node::primary),
    named("load_balance_node", catalog_node::load_balance_node),
};
inline constexpr word tls_versions[] = {
    named("TLSv1", tls_version::tls_1_0),
    named("TLSv1.1", tls_version::tls_1_1),
    named("TLSv1.2", tls_version::tls_1_2),
    named("TLSv1.3", tls_version::tls_1_3),
};
inline constexpr word log_forms[] = {
    named("text", log_form::text),
    named("json", log_form::json),
};
inline constexpr word pcp_versions[] = {
    named("4.3", pcp_version::v4_3), named("4.4", pcp_version::v4_4),
    named("4.5", pcp_version::v4_5), named("4.6", pcp_version::v4_6),
    named("4.7", pcp_version::v4_7),
};
inline constexpr word server_tls_modes[] = {
    named("auto", server_tls::automatic),      named("disable", server_tls::disable),
    named("prefer", server_tls::prefer),       named("require", server_tls::require),
    named("verify-ca", server_tls::verify_ca), named("verify-full", server_tls::verify_full),
};

}  // namespace word_lists

/// The words of the enumeration of type Enum.
template <class Enum>
consteval std::span<const word> words_of()
{
    if constexpr (std::is_same_v<Enum, message_level>)
        return word_lists::message_levels;
    else if constexpr (std::is_same_v<Enum, clustering_mode>)
        return word_lists::clustering_modes;
    else if constexpr (std::is_same_v<Enum, management_mode>)
        return word_lists::management_modes;
    else if constexpr (std::is_same_v<Enum, management_strategy>)
        return word_lists::management_strategies;
    else if constexpr (std::is_same_v<Enum, message_detail>)
        return word_lists::message_details;
    else if constexpr (std::is_same_v<Enum, verbosity>)
        return word_lists::verbosities;
    else if constexpr (std::is_same_v<Enum, facility>)
        return word_lists::facilities;
    else if constexpr (std::is_same_v<Enum, write_effect>)
        return word_lists::write_effects;
    else if constexpr (std::is_same_v<Enum, delay_logging>)
        return word_lists::delay_loggings;
    else if constexpr (std::is_same_v<Enum, lifecheck>)
        return word_lists::lifechecks;
    else if constexpr (std::is_same_v<Enum, cache_store>)
        return word_lists::cache_stores;
    else if constexpr (std::is_same_v<Enum, balance_policy>)
        return word_lists::balance_policies;
    else if constexpr (std::is_same_v<Enum, causality>)
        return word_lists::causalities;
    else if constexpr (std::is_same_v<Enum, discovery_source>)
        return word_lists::discovery_sources;
    else if constexpr (std::is_same_v<Enum, candidate_rule>)
        return word_lists::candidate_rules;
    else if constexpr (std::is_same_v<Enum, sync_mode>)
        return word_lists::sync_modes;
    else if constexpr (std::is_same_v<Enum, sync_guard>)
        return word_lists::sync_guards;
    else if constexpr (std::is_same_v<Enum, failover_manager>)
        return word_lists::failover_managers;
    else if constexpr (std::is_same_v<Enum, pool_mode>)
        return word_lists::pool_modes;
    else if constexpr (std::is_same_v<Enum, unknown_function_policy>)
        return word_lists::unknown_function_policies;
    else if constexpr (std::is_same_v<Enum, pid_source>)
        return word_lists::pid_sources;
    else if constexpr (std::is_same_v<Enum, temp_table_check>)
        return word_lists::temp_table_checks;
    else if constexpr (std::is_same_v<Enum, tls_version>)
        return word_lists::tls_versions;
    else if constexpr (std::is_same_v<Enum, log_form>)
        return word_lists::log_forms;
    else if constexpr (std::is_same_v<Enum, pcp_version>)
        return word_lists::pcp_versions;
    else if constexpr (std::is_same_v<Enum, server_tls>)
        return word_lists::server_tls_modes;
    else
        return word_lists::catalog_nodes;
}

}  // namespace pgtorii::config
