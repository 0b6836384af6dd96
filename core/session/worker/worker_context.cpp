#include "core/session/worker/worker_context.hpp"

#include "core/session/request/client_stream.hpp"

#include <algorithm>

namespace pgtorii::core {

worker_context::worker_context(runtime::worker& worker_loop, process_services& shared,
                               settings_ptr first_settings, login_rules_ptr first_login,
                               runtime::tls_contexts first_tls)
    : loop(worker_loop),
      settings(std::move(first_settings)),
      tls(std::move(first_tls)),
      services(shared),
      figures(shared.figures.of_worker(worker_loop.index())),
      login(std::move(first_login)),
      facts({.bytes_max = static_cast<std::size_t>(settings->fact_cache_size)}, {},
            std::uint64_t{std::random_device{}()} << 32 | std::random_device{}()),
      queries(static_cast<std::size_t>(settings->query_stats_size)),
      statement_ids(worker_loop.index(), static_cast<std::size_t>(settings->fact_cache_size) / 2),
      unreadable_facts(std::make_shared<const routing::query_facts>(routing::unreadable({}))),
      random(std::random_device{}())
{
    facts.count_parses_in(figures.parsed_statements);
    apply_settings();
}

void worker_context::apply_settings()
{
    limits_ = client_limits_of(*settings, services.descriptor_count_max);
    facts.set_long_bytes(static_cast<std::size_t>(settings->analyze_bytes_max));
    facts.set_reads_nonstandard(settings->analyze_nonstandard_texts);
    facts.set_query_patterns(settings->primary_routing_query_pattern_list);
    queries.resize(static_cast<std::size_t>(settings->query_stats_size));
    times_statements = queries.is_enabled() || settings->log_min_duration_statement.count() >= 0;
    proxy_networks_ = config::network_list{settings->proxy_protocol_networks};
}

cluster_context* worker_context::defined_cluster(const std::string& definition) const
{
    const auto found = defined_clusters_.find(definition);
    return found == defined_clusters_.end() ? nullptr : found->second;
}

void worker_context::set_defined_cluster(const std::string& definition, cluster_context* cluster)
{
    defined_clusters_[definition] = cluster;
}

std::unique_ptr<session_work> worker_context::take_work()
{
    if (spare_work_.empty()) return std::make_unique<session_work>();
    auto spare = std::move(spare_work_.back());
    spare_work_.pop_back();
    return spare;
}

void worker_context::return_work(std::unique_ptr<session_work> done)
{
    done->stop_resting();
    if (spare_work_.size() == spare_work_count_max) return;
    done->clear();
    spare_work_.push_back(std::move(done));
}

void worker_context::adopt(runtime::descriptor socket, std::string peer_host, int peer_port)
{
    const auto id = next_id_++;
    auto made =
        services.make_session(*this, id, std::move(socket), std::move(peer_host), peer_port);
    auto& session = *made;
    sessions_.emplace(id, std::move(made));
    session.start();
}

void worker_context::evict_login(std::uint64_t session)
{
    constexpr std::chrono::seconds log_pause{1};  // a flood must not fill the log
    const bool is_told = loop.now() >= told_of_room_at_ + log_pause;
    if (is_told) told_of_room_at_ = loop.now();
    figures.rejected_by(client_limit::login).add();
    end_login(session);
    if (auto* const found = find(session)) found->make_room(is_told);
}

bool worker_context::make_room(clock::duration age)
{
    if (logins_.empty() || logins_.begin()->second > loop.now() - age) return false;
    evict_login(logins_.begin()->first);
    return true;
}

void worker_context::retire(std::uint64_t session)
{
    end_login(session);  // an exception may have cut it short
    loop.defer([this, session] {
        sessions_.erase(session);
        session_count.fetch_sub(1, std::memory_order_relaxed);
    });
}

hosted_session* worker_context::find(std::uint64_t session)
{
    const auto found = sessions_.find(session);
    return found == sessions_.end() ? nullptr : found->second.get();
}

void worker_context::wake(std::uint64_t session, std::uint32_t event)
{
    if (auto* const found = find(session)) found->wake(event);
}

void worker_context::publish(settings_ptr new_settings, login_rules_ptr new_login)
{
    login = std::move(new_login);
    const bool wakes_idle = has_other_idle_limits(*settings, *new_settings);
    const bool has_definitions =
        !settings->database_definitions.empty() || !new_settings->database_definitions.empty();
    settings = std::move(new_settings);
    apply_settings();
    if (has_definitions) for_each_session([](hosted_session& each) { each.check_definition(); });
    if (!wakes_idle) return;
    for (auto& [id, session] : sessions_) session->wake(event_limits);
}

void worker_context::end_sessions()
{
    for (auto& [id, session] : sessions_) session->wake(event_end | event_stop);
}

void worker_context::finish_sessions()
{
    for (auto& [id, session] : sessions_) session->wake(event_finish);
}

}  // namespace pgtorii::core
