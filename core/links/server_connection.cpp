#include "core/links/server_connection.hpp"

#include "core/base/always_assert.hpp"
#include "core/links/link_pool.hpp"

#include <algorithm>
#include <array>
#include <utility>

namespace pgtorii::core {

server_connection::server_connection(link_pool& owner, std::shared_ptr<core::pool> owning,
                                     int node_id)
    : owner_(owner),
      pool_(std::move(owning)),
      node_(node_id)
{
}

server_connection::~server_connection()
{
    // Terminate, if the server is waiting for a message: it logs a connection that just ends in a
    // transaction.
    constexpr std::array<unsigned char, 5> terminate{'X', 0, 0, 0, 4};
    if (transport.is_open() && ledger.is_idle() && output.is_empty() &&
        residue.accepts_messages()) {
        [[maybe_unused]] const auto sent = transport.write(std::as_bytes(std::span{terminate}));
    }
    transport.close();
    owner_.forget(*this);
}

void server_connection::note_close_sent(const std::string& name)
{
    const auto found = statements.find(name);
    if (found == statements.end()) return;
    found->second = {.is_closed = true};
    closed_names_.push_back(name);
    has_unsettled_ = true;
}

void server_connection::doubt_mark_statement()
{
    const auto found = statements.find(mark_statement_name);
    if (found != statements.end() && found->second.id == mark_statement) found->second = {};
}

void server_connection::doubt_reset_statements()
{
    for (const auto& each : reset_statements()) {
        const auto found = statements.find(each.name);
        if (found != statements.end() && found->second.id == catalog_statement) found->second = {};
    }
}

void server_connection::settle_request(bool has_failed)
{
    // Statements of ours that went out in front of the request have a ReadyForQuery of their own:
    // what is noted of the request itself is not settled by that one.
    has_failed_ |= has_failed;
    has_unsettled_ = !ledger.is_idle();
    if (has_unsettled_) return;
    has_failed = std::exchange(has_failed_, false);
    // The server may have skipped it.
    if (std::exchange(sequences_are_new_, false) && has_failed)
        residue.add(residue::foreign_sequences);
    if (!brought_names_.empty()) {
        for (const auto& name : std::exchange(brought_names_, {})) {
            const auto found = statements.find(name);
            if (has_failed && found != statements.end()) found->second = {};
        }
    }
    if (closed_names_.empty()) return;
    for (const auto& name : std::exchange(closed_names_, {})) {
        const auto found = statements.find(name);
        if (found == statements.end() || !found->second.is_closed) continue;  // prepared again
        if (has_failed) {
            found->second = {};  // perhaps it is still there
        } else {
            statements.erase(found);
        }
    }
}

void server_connection::note_plans_discarded()
{
    residue.remove(residue::foreign_plans);
    residue.remove(residue::private_plans);
    for (auto& [name, there] : statements) there.is_unread = true;
}

void server_connection::note_discard_all()
{
    return_to_defaults();
    last_holder = {};
    catalog_ = nullptr;
    residue.note_discard_all();
    const auto reported = std::ranges::find(parameters, "application_name",
                                            &std::pair<std::string, std::string>::first);
    if (reported != parameters.end()) application_name = reported->second;
}

link_facts server_connection::facts() const
{
    return {.node = node_,
            .backend_pid = backend_pid,
            .connected_at = wall_time_of(connected_at),
            .leased_at = wall_time_of(leased_at),
            .returned_at = wall_time_of(returned_at),
            .lease_count = lease_count,
            .session_count = sharer_count,
            .last_statement = last_statement,
            .host = host,
            .is_outdated = owner_.is_outdated(*this)};
}

void server_connection::send(std::span<const std::byte> bytes)
{
    if (bytes.empty()) return;
    if (cork_count_ == 0 && !sendable_bytes_ && output.is_empty() && transport.is_writable()) {
        const auto sent = transport.write(bytes);
        if (sent.has_error()) return;
        bytes = bytes.subspan(*sent);
    }
    output.append(bytes);
}

bool server_connection::flush()
{
    if (output.is_empty() || sendable_bytes_ == 0 || !transport.is_writable()) return true;
    const auto sent =
        transport.write(output.bytes().first(sendable_bytes_.value_or(output.size())));
    if (sent.has_error()) {
        output.clear();
        if (sendable_bytes_) sendable_bytes_ = 0;
        return transport.is_readable();
    }
    output.consume(*sent);
    if (sendable_bytes_) *sendable_bytes_ -= *sent;
    return true;
}

void server_connection::restart_login()
{
    transport.close();
    output.clear();
    parameters.clear();
    login_notices.clear();
    is_authenticated = began_in_recovery = false;
    residue = {};
}

void server_connection::park()
{
    always_assert(ledger.is_idle() && output.is_empty() && input.is_empty());
    always_assert(cancels_under_way == 0);
    login_notices = {};
    transport.pause();
}

}  // namespace pgtorii::core
