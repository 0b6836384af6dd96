#include "core/session/worker/session_census.hpp"

#include "core/base/always_assert.hpp"
#include "core/session/worker/cluster_context.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

// Lists all sessions for SHOW. Each worker reports its own.

namespace pgtorii::core {

namespace {

std::vector<session_facts> facts_of_sessions(const worker_context& worker)
{
    std::vector<session_facts> found;
    worker.for_each_session(
        [&found](const hosted_session& each) { found.push_back(each.describe()); });
    return found;
}

}  // namespace

census_taking::census_taking(int worker_count)
    : parts_(static_cast<std::size_t>(worker_count)),
      queries_(static_cast<std::size_t>(worker_count)),
      missing_count_(worker_count)
{
}

bool census_taking::hand_in(int worker, std::vector<session_facts> sessions, query_report queries)
{
    queries_[static_cast<std::size_t>(worker)] = std::move(queries);
    parts_[static_cast<std::size_t>(worker)] = std::move(sessions);
    return missing_count_.fetch_sub(1, std::memory_order_acq_rel) == 1;
}

std::vector<session_facts> census_taking::collect()
{
    always_assert(is_complete());
    std::vector<session_facts> all;
    for (auto& part : parts_) std::ranges::move(part, std::back_inserter(all));
    parts_.clear();
    std::ranges::sort(all, {},
                      [](const session_facts& each) { return std::pair{each.began_at, each.pid}; });
    return all;
}

std::shared_ptr<census_taking> start_census(const process_services& services,
                                            const std::function<void()>& on_complete,
                                            census_scope scope)
{
    auto taking = std::make_shared<census_taking>(services.worker_count);
    for (int worker = 0; worker < services.worker_count; ++worker) {
        services.run_on(worker, [taking, on_complete, scope](worker_context& there) {
            if (scope == census_scope::queries) {
                if (taking->hand_in(there.loop.index(), {}, there.queries.report())) on_complete();
                return;
            }
            // Idle connections are counted in the shared pool.
            for (auto* const cluster : there.clusters) cluster->idle.release_unreserved();
            if (taking->hand_in(there.loop.index(), facts_of_sessions(there))) on_complete();
        });
    }
    return taking;
}

inquiry_ptr ask_session(const process_services& services, session_key asker, session_key target,
                        std::optional<session_signal> signal)
{
    auto inquiry = std::make_shared<session_inquiry>();
    services.run_on(target.worker, [=](worker_context& there) {
        auto* const session = there.find(target.session);
        auto found = session ? session->as_process() : std::nullopt;
        if (found && signal) {
            session->signal(found->id, *signal);
            found = session->as_process();
        }
        there.services.run_on(asker.worker, [inquiry, asker, found](worker_context& back) {
            *inquiry = {.is_answered = true, .session = found};
            back.wake(asker.session, event_session_list);
        });
    });
    return inquiry;
}

void reset_query_statistics(const process_services& services)
{
    services.figures.restart_server_time();
    for (int worker = 0; worker < services.worker_count; ++worker)
        services.run_on(worker, [](worker_context& there) { there.queries.reset(); });
}

}  // namespace pgtorii::core
