#include "core/commit/commit_wait.hpp"

#include "protocol/byte_reader.hpp"
#include "protocol/message.hpp"
#include "protocol/writer.hpp"

#include <algorithm>
#include <array>

namespace pgtorii::core {

namespace {

constexpr bool is_asynchronous_reply(char type)
{
    return type == 'N' || type == 'S' || type == 'A';
}

}  // namespace

bool commit_wait::may_report_commit(const reply& next) const
{
    const bool is_certain = sign_ == sign::warning;
    if (next.type == 'Z')
        return !next.has_failed && (is_certain || (next.answers_sync && next.text == "I"));
    // A server process gets two signals for one cancel request, as itself and as its group. The
    // first can end the wait, and the second the statement that goes on after its commit.
    if (next.type == 'E')
        return next.text == "57014" &&
               (is_certain || (sign_ == sign::cancel_sent && next.ends_procedure));
    if (next.type != 'C') return next.type == 'V';
    constexpr std::array<std::string_view, 14> never_commit{
        "SELECT", "INSERT", "UPDATE", "DELETE", "MERGE",     "COPY",    "FETCH",
        "BEGIN",  "START",  "SET",    "SHOW",   "SAVEPOINT", "RELEASE", "DEALLOCATE"};
    return is_certain || next.ends_query ||
           std::ranges::count(never_commit, next.text.substr(0, next.text.find(' '))) == 0;
}

commit_wait::action commit_wait::on(const reply& next)
{
    if (!is_holding_ && !may_report_commit(next)) return action::pass;
    if (!is_asynchronous_reply(next.type) && next.type != 'Z' && next.type != '3') {
        has_later_replies_ = is_holding_;
        ends_with_commit_ = next.type == 'C' && next.text == "COMMIT";
        was_cancel_used_ = next.type == 'E' && next.text == "57014";
    }
    is_holding_ = true;
    // Held replies wait for a barrier: an extra commit that the synchronous standbys must confirm.
    // It can run only outside a transaction, or in the empty one after COMMIT AND CHAIN.
    const bool allows_barrier = next.can_wait && next.type != 'G' &&
                                (next.type != 'Z' || next.text == "I" || ends_with_commit_);
    if (allows_barrier && !(sign_ == sign::slow && has_later_replies_)) return action::hold;
    if (sign_ == sign::warning || (sign_ == sign::cancel_sent && !was_cancel_used_))
        return action::give_up;
    is_holding_ = has_later_replies_ = false;
    return action::pass;
}

protocol::pg_error unconfirmed_commit_error()
{
    return {.sqlstate = "08007",
            .message = "the commit was not confirmed by a synchronous standby",
            .detail =
                "The wait for synchronous replication may have been canceled. What the request has "
                "committed is visible on the primary, but a failover can lose it.",
            .hint = "Check the outcome before you run the transaction again."};
}

std::string with_error_for_completion(std::string_view held, const protocol::pg_error& error)
{
    protocol::message_buffer out;
    std::string last;  // the latest completion and the messages after it
    auto rest = std::as_bytes(std::span{held});
    while (const auto header = protocol::peek_header(rest)) {
        const auto message = rest.first(std::min(rest.size(), header->total()));
        rest = rest.subspan(message.size());
        if (header->type == 'C' || header->type == 'V' || header->type == 'E') {
            out.raw(std::as_bytes(std::span{last}));
            last = protocol::as_text(message);
        } else if (header->type == 'Z') {
            out.error_response(error);
            out.raw(message);
        } else if (last.empty() || is_asynchronous_reply(header->type)) {
            out.raw(message);
        } else {
            last += protocol::as_text(message);
        }
    }
    return std::string{protocol::as_text(out.bytes())};
}

}  // namespace pgtorii::core
