// Repeats a login until the connection has the role and defaults of its pool.

#include "core/links/link_opener.hpp"

#include <fmt/format.h>

namespace pgtorii::core {

void link_opener::begin_attempts()
{
    const auto& of = link_.owning_pool();
    auto& links = home_.links;
    login_attempts::request options{.history = of->family->history,
                                    .node = link_.node(),
                                    .packet = packet_,
                                    .wanted =
                                        is_for_new_session_ ? nullptr : links.defaults_of(*of),
                                    .allows_empty = home_.settings->allow_empty_custom_settings};
    // A client answers only one challenge, so its own login cannot be repeated with options.
    const bool is_repeatable = !relays_challenges_ || of->credential;
    if (is_for_new_session_ && is_repeatable && link_.node() != home_.view->primary)
        options.latest = links.current_defaults(*of);
    // The defaults of a standby that lags may be the old ones.
    options.accepts_new_values = !is_for_new_session_ && link_.node() == home_.view->primary;
    attempts_.emplace(std::move(options), clock::now());
}

bool link_opener::must_log_in_again()
{
    if (outcome_.what == opening::outcome::refused && attempts_->is_restoring() &&
        link_.is_authenticated) {
        attempts_->on_refused(outcome_.error.message, clock::now());
        return true;
    }
    if (outcome_.what != opening::outcome::ready || evaluate_login()) return false;
    protocol::message_buffer message;
    message.terminate();
    link_.send(message.bytes());
    return true;
}

/// Checks the role and defaults that the login has got. Returns false if another attempt is due.
bool link_opener::evaluate_login()
{
    using enum login_attempts::verdict;
    const auto verdict = attempts_->on_ready(clock::now(), home_.links.roles_altered_at());
    if (verdict == again) return false;
    const auto& found = attempts_->found();
    if (!found) return true;
    const bool is_primary = link_.node() == home_.view->primary;
    home_.links.note_defaults(link_.owning_pool(), found, is_primary, attempts_->began());
    if (verdict == impossible) {
        outcome_.what = opening::outcome::other_defaults;
        outcome_.error = {
            .sqlstate = "57P01",
            .message = fmt::format(
                "could not connect to server {} with the role and default settings of this session",
                link_.node()),
            .detail = attempts_->obstacle(),
            .hint = "Reconnect to get the current ones."};
    } else if (is_for_new_session_) {
        home_.links.move_to_sibling(link_, attempts_->wanted());
    } else if (attempts_->wanted()->id() != link_.owning_pool()->defaults_id) {
        home_.links.move_to_successor(link_, attempts_->wanted());
    }
    if (is_primary) note_growth(verdict != impossible);
    return true;
}

/// Returns false until the server has closed the connection, which counts against its limits.
bool link_opener::close_for_next_attempt()
{
    for (;;) {
        const auto got = link_.transport.read(home_.loop.scratch());
        if (got.has_error()) break;
        if (*got == 0) return false;
    }
    is_closing_ = false;
    login_.reset();
    link_.restart_login();
    dial_.emplace(link_.transport, dial_events_, home_.place_of(link_));
    return true;
}

void link_opener::note_settings()
{
    const auto& query = attempts_->query();
    if (!query.is_answered()) return;
    const bool is_primary = link_.node() == home_.view->primary;
    home_.links.note_result_settings(link_, query.result_settings(), is_primary);
    link_.keepalive = query.keepalive();
    link_.defaults_to_read_committed = query.isolation() == "read committed";
    if (link_.defaults_to_read_committed && !is_primary && home_.view->primary >= 0)
        link_.isolation = connection_isolation::read_committed;
}

}  // namespace pgtorii::core
