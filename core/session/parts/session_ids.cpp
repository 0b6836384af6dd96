#include "core/session/parts/session_ids.hpp"

#include "core/session/parts/internal_messages.hpp"
#include "protocol/client_messages.hpp"

#include <algorithm>

namespace pgtorii::core {

namespace {

std::optional<std::uint32_t> integer_of(const protocol::bind_parameter& parameter)
{
    if (!parameter.bytes) return std::nullopt;
    const auto bytes = *parameter.bytes;
    if (!parameter.is_binary) return routing::read_integer(bytes);
    if (bytes.size() != 2 && bytes.size() != 4 && bytes.size() != 8) return std::nullopt;
    std::uint64_t value = 0;
    for (const char c : bytes) value = value << 8U | static_cast<unsigned char>(c);
    const bool is_negative = value >> (8 * bytes.size() - 1) != 0;
    if (is_negative || !std::in_range<std::uint32_t>(value)) return std::nullopt;
    return static_cast<std::uint32_t>(value);
}

/// Returns the text of one statement of a Query, or the query that a sole EXECUTE runs. The result
/// is empty if it uses no process ID. `sql` is the text of that statement.
std::string text_with_process_ids(const session_record& record, const routing::query_facts& facts,
                                  const routing::statement_facts& statement, std::string_view sql)
{
    if (!routing::may_use_process_ids(statement)) return {};
    if (statement.kind != routing::statement_kind::execute) return std::string{sql};
    const auto prepared = facts.is_multi() ? nullptr : record.prepared.find(statement.name);
    if (!prepared || !prepared->facts) return {};
    const auto& content = prepared->is_sql ? prepared->facts->first().inner : prepared->facts;
    if (!content || !routing::may_use_process_ids(content->first())) return {};
    return routing::inline_arguments(sql, prepared->query());
}

/// Returns true if only one Execute follows the Bind in its request.
bool is_last_statement(const std::vector<request_message>& items, const request_message& bind)
{
    const auto at = std::ranges::find(items, &bind, [](const auto& each) { return &each; });
    return std::ranges::count(at, items.end(), 'E', &request_message::type) == 1 &&
           items.back().type == 'S';
}

}  // namespace

/// Adds the named sessions that are known to `arguments`, and asks the workers for the others.
void session_ids::look_up_sessions(const routing::process_id_uses& uses,
                                   process_arguments& arguments)
{
    const auto look_up = [&](const routing::integer_operand& operand) {
        const auto named = arguments.value_of(operand).value_or(0);
        const auto found = client_.worker.services.cancels.find_session(named);
        if (!found) return;
        auto& inquiry = lookups_[found->id];
        if (!inquiry)
            inquiry = ask_session(client_.worker.services, client_.identity(), found->key);
        // The roles and processes of other servers mean nothing here.
        if (inquiry->session && inquiry->session->servers_id == client_.cluster().servers_id())
            arguments.sessions.emplace(named, *inquiry->session);
    };
    for (const auto& each : uses.signals) look_up(each.process);
    for (const auto& each : uses.filters) look_up(each.process);
}

void session_ids::look_up_for_query(std::string_view sql)
{
    process_arguments arguments;
    const auto& facts = *work_.request.facts;
    routing::statement_locator locator;
    for (std::size_t i = 0; i < facts.statements.size(); ++i) {
        const auto text = text_with_process_ids(record_, facts, facts.statements[i],
                                                locator.text_of(facts, sql, i));
        if (!text.empty()) look_up_sessions(routing::find_process_ids(text), arguments);
    }
    if (awaits_lookup()) work_.request.question = work_.request.facts;
}

void session_ids::look_up_for_bind(request_message& item, std::span<const std::byte> body)
{
    const auto& statement = *item.statement;
    if (statement.facts->first().kind != routing::statement_kind::select) return;
    const auto uses = routing::find_process_ids(statement.text);
    process_arguments arguments;
    for (const auto& each : protocol::read_bind_parameters(body))
        arguments.parameters.push_back(integer_of(each));
    look_up_sessions(uses, arguments);
    if (awaits_lookup())
        work_.request.question = statement.facts;
    else if (arguments.sessions.empty() && uses.backend_pid_calls.empty())
        return;
    std::erase_if(portals_, [](const auto& each) { return each.first.expired(); });
    item.make_extra().bound = std::make_shared<prepared_statement>(statement);
    portals_[item.bound_statement()].arguments = std::move(arguments);
}

bool session_ids::awaits_lookup() const
{
    return std::ranges::any_of(lookups_,
                               [](const auto& each) { return !each.second->is_answered; });
}

/// Returns true if pg_backend_pid() is to return the session ID. Otherwise registers the server's
/// ID for the session, if no other session shares the connection.
bool session_ids::choose_own_id(const server_connection& server,
                                const routing::process_id_uses& uses) const
{
    const auto source = client_.settings->backend_pid_source;
    if (uses.backend_pid_calls.empty() || source == config::pid_source::server) return false;
    if (source == config::pid_source::session) return true;
    // Another instance would send a standby's process ID to the primary, where it may be in use.
    if (!client_.settings->peer_hosts.empty() && server.node() != client_.cluster().view->primary &&
        uses.has_only_calls)
        return true;
    const bool names_session =
        !checkout_.shares_connections() &&
        client_.worker.services.cancels.add_alias(server.backend_pid, client_.pid);
    return !names_session && uses.has_only_calls;
}

rewrite_options session_ids::options_for(const server_connection& server,
                                         const routing::process_id_uses& uses,
                                         bool has_successor) const
{
    return {.own_id = client_.pid,
            .node = server.node(),
            .replaces_own_id = choose_own_id(server, uses),
            .has_successor = has_successor};
}

std::optional<std::string> session_ids::rewrite_query(const server_connection& server,
                                                      std::string_view sql)
{
    query_signals_.clear();
    // An earlier statement could hide a later one, with its privilege check, from the server.
    if (work_.request.facts->is_multi() && !routing::has_unambiguous_tokens(sql)) {
        lookups_.clear();
        return std::nullopt;
    }
    const auto& statements = work_.request.facts->statements;
    std::string result;
    std::size_t copied = 0;
    routing::statement_locator locator;
    for (std::size_t i = 0; i < statements.size(); ++i) {
        const auto original = locator.text_of(*work_.request.facts, sql, i);
        const auto text =
            text_with_process_ids(record_, *work_.request.facts, statements[i], original);
        if (text.empty()) continue;
        const auto uses = routing::find_process_ids(text);
        process_arguments arguments;
        look_up_sessions(uses, arguments);
        auto rewritten = rewrite_process_ids(text, uses, arguments,
                                             options_for(server, uses, i + 1 < statements.size()));
        if (rewritten.sql == text) continue;
        const auto offset = static_cast<std::size_t>(original.data() - sql.data());
        result.append(sql.substr(copied, offset - copied)).append(rewritten.sql);
        copied = offset + original.size();
        if (!rewritten.signals.empty()) query_signals_[i] = std::move(rewritten.signals);
    }
    lookups_.clear();
    if (result.empty()) return std::nullopt;
    if (!query_signals_.empty()) {
        work_.progress.has_effects = true;
        work_.effects_text = sql;
    }
    return result.append(sql.substr(copied));
}

std::optional<prepared_statement> session_ids::rewrite_for_bind(const server_connection& server,
                                                                const request_message& item)
{
    lookups_.clear();
    const auto bound = portals_.find(item.bound_statement());
    if (bound == portals_.end()) return std::nullopt;
    const auto& text = item.statement->text;
    const auto uses = routing::find_process_ids(text);
    auto rewritten = rewrite_process_ids(
        text, uses, bound->second.arguments,
        options_for(server, uses, !is_last_statement(work_.request.items, item)));
    if (rewritten.sql == text) return std::nullopt;
    bound->second.signals = std::move(rewritten.signals);
    auto replacement = *item.statement;
    replacement.text = std::move(rewritten.sql);
    replacement.id = unknown_statement;
    replacement.content = 0;
    return replacement;
}

void session_ids::send_checks(server_connection& server, const request_message& item) const
{
    const auto bound = portals_.find(item.statement);
    if (bound == portals_.end()) return;
    for (const auto& each : bound->second.signals)
        internal_messages{client_.worker, server, consumer::replay}.run(each.check).send();
}

session_ids::signal_list* session_ids::signals_of(std::size_t index)
{
    if (!work_.request.facts || !work_.request.facts->uses_process_ids) return nullptr;
    const auto found = query_signals_.find(index);
    return found == query_signals_.end() ? nullptr : &found->second;
}

session_ids::signal_list* session_ids::signals_of(const prepared_ptr& statement)
{
    const auto found = portals_.find(statement);
    return found == portals_.end() ? nullptr : &found->second.signals;
}

void session_ids::send_signal(planned_signal signal)
{
    if (!work_.progress.has_signaled()) sent_.clear();
    work_.progress.note_signal();
    auto receipt =
        ask_session(client_.worker.services, client_.identity(), signal.target.key,
                    signal.terminates ? session_signal::terminate_backend : session_signal::cancel);
    std::erase_if(sent_, [&signal](const auto& each) {
        return each.signal.target.id == signal.target.id &&
               each.signal.terminates == signal.terminates;
    });
    sent_.push_back({std::move(signal), std::move(receipt)});
}

void session_ids::send_signals(signal_list* signals, std::string_view tag)
{
    if (!signals) return;
    for (auto& each : std::exchange(*signals, {})) {
        if (!tag.starts_with("SELECT 0")) send_signal(std::move(each));
    }
}

bool session_ids::on_notice(const protocol::error_fields& notice, const protocol::step& reply)
{
    if (notice.routine != "pg_signal_backend" || notice.context || reply.swallowed) return false;
    signal_list* signals = nullptr;
    if (reply.kind == protocol::expected_kind::query && !work_.progress.has_failed()) {
        signals = signals_of(work_.progress.statement_index);
    } else if (const auto run = work_.pending.find(reply, protocol::expected_kind::execute)) {
        signals = signals_of(run);
    }
    if (!signals || signals->empty() || !signals->front().is_confirmed_by_warning) return false;
    send_signals(signals, {});
    return true;
}

}  // namespace pgtorii::core
