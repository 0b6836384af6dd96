#include "core/session/checkout/process_id_statements.hpp"

#include "core/session/analyze/process_lookups.hpp"
#include "core/session/parts/internal_messages.hpp"

#include <algorithm>
#include <utility>

namespace pgtorii::core {

namespace {

/// Returns true if pg_backend_pid() is to return the session ID. Otherwise registers the server's
/// ID for the session, if no other session shares the connection.
bool choose_own_id(const client& client, const checkout& checkout, const server_link& link,
                   const routing::process_id_uses& uses)
{
    const auto source = client.settings->backend_pid_source;
    if (uses.backend_pid_calls.empty() || source == config::pid_source::server) return false;
    if (source == config::pid_source::session) return true;
    // Another instance would send a standby's process ID to the primary, where it may be in use.
    if (!client.settings->peer_hosts.empty() && link.node() != client.cluster().view->primary &&
        uses.has_only_calls)
        return true;
    const bool names_session = !checkout.shares_connections() &&
                               client.home.services.cancels.add_alias(link.backend_pid, client.pid);
    return !names_session && uses.has_only_calls;
}

rewrite_options rewrite_options_for(session_state& session, const server_link& link,
                                    const routing::process_id_uses& uses, bool has_successor)
{
    return {.own_id = session.client.pid,
            .node = link.node(),
            .replaces_own_id = choose_own_id(session.client, session.checkout, link, uses),
            .has_successor = has_successor};
}

/// Returns true if only one Execute follows the Bind in its request.
bool is_last_statement(const std::vector<request_message>& items, const request_message& bind)
{
    const auto at = std::ranges::find(items, &bind, [](const auto& each) { return &each; });
    return std::ranges::count(at, items.end(), 'E', &request_message::type) == 1 &&
           items.back().type == 'S';
}

}  // namespace

std::optional<std::string> rewrite_query(session_state& session, const server_link& link,
                                         std::string_view sql)
{
    auto& work = session.work();
    auto& state = work.use_process_ids();
    state.query_signals.clear();
    // An earlier statement could hide a later one, with its privilege check, from the server.
    if (work.request.facts->is_multi() && !routing::has_unambiguous_tokens(sql)) {
        state.lookups.clear();
        return std::nullopt;
    }
    const auto& statements = work.request.facts->statements;
    std::string result;
    std::size_t copied = 0;
    for (std::size_t i = 0; i < statements.size(); ++i) {
        const auto& each = statements[i];
        const auto text = text_with_process_ids(session.record, *work.request.facts, each, sql);
        if (text.empty()) continue;
        const auto uses = routing::find_process_ids(text);
        process_arguments arguments;
        look_up_sessions(session.client, work, uses, arguments);
        auto rewritten = rewrite_process_ids(
            text, uses, arguments,
            rewrite_options_for(session, link, uses, i + 1 < statements.size()));
        if (rewritten.sql == text) continue;
        result.append(sql.substr(copied, each.text_offset - copied)).append(rewritten.sql);
        copied = each.text_length > 0 ? each.text_offset + each.text_length : sql.size();
        if (!rewritten.signals.empty()) state.query_signals[i] = std::move(rewritten.signals);
    }
    state.lookups.clear();
    if (result.empty()) return std::nullopt;
    if (!state.query_signals.empty()) {
        work.progress.has_effects = true;
        work.effects_text = sql;
    }
    return result.append(sql.substr(copied));
}

std::optional<prepared_statement> rewrite_for_bind(session_state& session, const server_link& link,
                                                   const request_message& item)
{
    auto& state = session.work().use_process_ids();
    state.lookups.clear();
    const auto bound = state.portals.find(item.bound_statement());
    if (bound == state.portals.end()) return std::nullopt;
    const auto& text = item.statement->text;
    const auto uses = routing::find_process_ids(text);
    auto rewritten = rewrite_process_ids(
        text, uses, bound->second.arguments,
        rewrite_options_for(session, link, uses,
                            !is_last_statement(session.work().request.items, item)));
    if (rewritten.sql == text) return std::nullopt;
    bound->second.signals = std::move(rewritten.signals);
    auto replacement = *item.statement;
    replacement.text = std::move(rewritten.sql);
    replacement.id = unknown_statement;
    replacement.content = 0;
    return replacement;
}

void send_signal_checks(session_home& home, const session_work& work, server_link& link,
                        const request_message& item)
{
    if (!work.process_ids) return;
    const auto bound = work.process_ids->portals.find(item.statement);
    if (bound == work.process_ids->portals.end()) return;
    for (const auto& each : bound->second.signals)
        internal_messages{home, link, consumer::replay}.run(each.check).send();
}

}  // namespace pgtorii::core
