#include "core/session/replies/session_signals.hpp"

#include "core/session/worker/session_census.hpp"

#include <algorithm>
#include <utility>

namespace pgtorii::core {

namespace {

std::vector<planned_signal>* signals_of(session_work& work, std::size_t index)
{
    if (!work.process_ids || !work.request.facts || !work.request.facts->uses_process_ids)
        return nullptr;
    const auto found = work.process_ids->query_signals.find(index);
    return found == work.process_ids->query_signals.end() ? nullptr : &found->second;
}

std::vector<planned_signal>* signals_of(session_work& work, const prepared_ptr& statement)
{
    if (!work.process_ids) return nullptr;
    const auto found = work.process_ids->portals.find(statement);
    return found == work.process_ids->portals.end() ? nullptr : &found->second.signals;
}

void send_signal(const client& client, session_work& work, planned_signal signal)
{
    auto& sent = work.process_ids->sent;
    if (!work.progress.has_signaled()) sent.clear();
    work.progress.note_signal();
    auto receipt =
        ask_session(client.home.services, client.identity(), signal.target.key,
                    signal.terminates ? session_signal::terminate_backend : session_signal::cancel);
    std::erase_if(sent, [&signal](const auto& each) {
        return each.signal.target.id == signal.target.id &&
               each.signal.terminates == signal.terminates;
    });
    sent.push_back({std::move(signal), std::move(receipt)});
}

void send_signals(const client& client, session_work& work, std::vector<planned_signal>* signals,
                  std::string_view tag)
{
    if (!signals) return;
    for (auto& each : std::exchange(*signals, {})) {
        if (!tag.starts_with("SELECT 0")) send_signal(client, work, std::move(each));
    }
}

}  // namespace

void signal_for_query(const client& client, session_work& work, std::size_t index,
                      std::string_view tag)
{
    send_signals(client, work, signals_of(work, index), tag);
}

void signal_for_portal(const client& client, session_work& work, const prepared_ptr& statement,
                       std::string_view tag)
{
    send_signals(client, work, signals_of(work, statement), tag);
}

bool signal_for_warning(const client& client, session_work& work,
                        const protocol::error_fields& notice, const protocol::step& reply)
{
    if (notice.routine != "pg_signal_backend" || notice.context || reply.swallowed) return false;
    std::vector<planned_signal>* signals = nullptr;
    if (reply.kind == protocol::expected_kind::query && !work.progress.has_failed()) {
        signals = signals_of(work, work.progress.statement_index);
    } else if (reply.kind == protocol::expected_kind::execute) {
        if (const auto* const run = work.executes.find(reply.tag)) signals = signals_of(work, *run);
    }
    if (!signals || signals->empty() || !signals->front().is_confirmed_by_warning) return false;
    send_signals(client, work, signals, {});
    return true;
}

}  // namespace pgtorii::core
