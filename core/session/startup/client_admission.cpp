// Finds a server that accepts the client's login.

#include "core/session/startup/client_login.hpp"

#include "protocol/authentication.hpp"
#include "protocol/client_messages.hpp"
#include "protocol/login_errors.hpp"
#include "protocol/message.hpp"
#include "protocol/scram_server.hpp"
#include "protocol/server_messages.hpp"

#include <algorithm>
#include <utility>

namespace pgtorii::core {

using runtime::task;

namespace {

bool offers_scram(std::span<const std::byte> challenge)
{
    const auto asked =
        protocol::read_authentication(challenge.subspan(protocol::frame_header::size));
    if (!asked || !asked->is(protocol::authentication_code::sasl)) return false;
    const auto offered = protocol::read_sasl_mechanisms(*asked);
    return offered && offered->contains(protocol::scram_sha_256);
}

/// A login waits so long for a primary before it takes whom there is.
constexpr std::chrono::seconds login_patience{5};

}  // namespace

protocol::pg_error client_login::no_server_error() const
{
    const auto& view = *client_.cluster().view;
    protocol::pg_error error{.severity = "FATAL",
                             .sqlstate = "57P03",
                             .message = "pgpool is not accepting any new connections",
                             .detail = view.outage.detail,
                             .hint = view.outage.hint};
    if (view.main_node() >= 0) return error;
    // Scripts look for Pgpool-II's text.
    error.detail.insert(0, "all backend nodes are down, pgpool requires at least one valid node. ");
    return error;
}

/// Who lets a client in while the primary lets in nobody: a standby, since his reads can go on
/// there. -1: none, or a server that hasn't been seen yet may be the primary; `takes_any`: it has
/// had its time.
int client_login::stand_in(bool takes_any) const
{
    const auto& view = *client_.cluster().view;
    const bool is_raw = client_.settings->backend_clustering_mode == config::clustering_mode::raw;
    // Who replicates from a standby by mistake would go on there.
    if (is_raw || client_.is_replication) return -1;
    int found = -1;
    for (const auto& node : view.nodes) {
        if (!node.is_valid() || node.is_closed || node.id == view.primary ||
            node.id == view.leaving) {
            continue;
        }
        const bool may_be_primary = view.primary < 0 && node.role == ha::node_role::unknown;
        if (may_be_primary && !takes_any) return -1;
        if (found < 0 && !lease_.avoids(node.id)) found = node.id;
    }
    return found;
}

/// The server that a login goes to. -1: there is none yet. `needs_primary`: see open_with_turn.
task<int> client_login::find_login_node(bool needs_primary, clock::time_point give_up)
{
    const int primary = client_.cluster().view->primary;
    if (primary >= 0 && !lease_.avoids(primary) && !lease_.lets_nobody_in(primary))
        co_return primary;
    const int other = needs_primary ? -1 : stand_in(false);
    if (other >= 0) co_return other;
    const auto until = std::min(give_up, home_.loop.now() + login_patience);
    if (co_await lease_.wait_for_primary(until)) co_return client_.cluster().view->primary;
    const int any = stand_in(true);
    if (any >= 0) co_return any;
    for (const auto& node : client_.cluster().view->nodes) {
        if (lease_.is_for_logins_only(node.id) && !lease_.avoids(node.id)) co_return node.id;
    }
    // Whatever it says, it is better than to say that there is none.
    co_return client_.cluster().view->is_valid(client_.cluster().view->primary)
        ? client_.cluster().view->primary
        : -1;
}

/// What a server that was tried means for the login. True: another one is to be tried.
bool client_login::may_try_another(const server_link& link, opening& outcome)
{
    if (client_.is_over() || client_.is_timed_out()) outcome.what = opening::outcome::abandoned;
    if (outcome.what == opening::outcome::other_defaults) {
        outcome.what = opening::outcome::unreachable;
        outcome.error = {.sqlstate = {},
                         .message =
                             "The standby has not replayed a change of the role or its defaults."};
    }
    if (outcome.what != opening::outcome::unreachable) return false;
    lease_.avoid(link.node());
    if (outcome.error.sqlstate.empty()) {
        outcome.error = {.sqlstate = "57P03",
                         .message =
                             fmt::format("failed to create a backend {} connection", link.node()),
                         .detail = outcome.error.message};
    }
    // The client has answered this server's challenge, and no driver takes a second one.
    if (!link.residue.has(residue::client_secret)) return true;
    outcome.what = opening::outcome::refused;
    return false;
}

/// Passes a challenge of the server on, and the client's answer back. False: the login is over.
task<bool> client_login::relay_challenge(server_link& link, std::span<const std::byte> challenge,
                                         bool wants_answer)
{
    client_.pool->family->logins.set_shared(false);
    release_waiters();
    if (offers_scram(challenge)) {
        // Without channel binding: the client's would be to our certificate, or to none.
        home_.replies.authentication_sasl(protocol::offered_scram_mechanisms(false));
        client_.send_replies();
    } else {
        client_.send(challenge);
    }
    if (!wants_answer) co_return true;
    const auto total = co_await await_answer(false);
    if (total == 0) co_return false;
    const auto answer = protocol::read_sasl_initial_response(
        client_.input.bytes().first(total).subspan(protocol::frame_header::size));
    // To a server that offers channel binding, a client that says it doesn't looks like one that
    // was lied to.
    if (link.transport.tls() && answer && answer->data && answer->data->starts_with("y,")) {
        const protocol::pg_error told{.sqlstate = "28000",
                                      .message = "failed to authenticate with backend using SCRAM",
                                      .detail =
                                          "The SCRAM response of a client that supports channel "
                                          "binding cannot be relayed between two TLS connections.",
                                      .hint = unknown_password_hint};
        // With sslmode=prefer, libpq tries again without TLS and tells its user nothing.
        client_.log(config::message_level::log,
                    {.message = told.message, .detail = told.detail, .hint = told.hint});
        client_.send_fatal(told);
        co_return false;
    }
    link.send(client_.input.bytes().first(total));
    client_.input.consume(total);
    co_return true;
}

/// Returns true for the CONNECTION LIMIT of a role or database of which pgtorii has no connection
/// that it could wait for. Only the routine tells these errors apart in every language.
bool client_login::is_lasting_limit(const protocol::pg_error& error) const
{
    const auto routine = error.other_field('R');
    const bool is_of_role = routine == "InitializeSessionUserId";
    if (!is_of_role && routine != "CheckMyDatabase") return false;
    return std::ranges::none_of(
        client_.cluster().links.loads(home_.loop.now(), true), [&](const pool_load& each) {
            return each.link_count > 0 &&
                   (is_of_role ? each.user == client_.user() : each.database == client_.database());
        });
}

/// `relays`: see link_login. A link on which the client proves himself to a server is all that he
/// gets: for that one the primary is waited for. `waited`: the time spent in the login queue.
task<opening> client_login::open_with_turn(bool relays, clock::duration waited)
{
    const auto give_up = home_.loop.now() + client_.settings->failover_hold_timeout - waited;
    const bool is_stranger = relays && !client_.pool->credential;
    bool needs_primary = false;
    opening last;
    std::optional<protocol::pg_error> primary_full;
    for (;;) {
        client_.wants_cancel = false;  // nothing is running that it could mean
        const int node = co_await find_login_node(needs_primary, give_up);
        if (client_.is_over() || client_.is_timed_out()) {
            last.what = opening::outcome::abandoned;
            break;
        }
        if (node >= 0) {
            auto made = co_await lease_.make_link(node);
            if (!made) {
                last.what = opening::outcome::no_room;
                last.error = no_room_error(node);
                break;
            }
            lease_.links.push_back(std::move(made));
            auto& link = *lease_.links.back();
            const bool is_settled = needs_primary || node == client_.cluster().view->primary;
            const bool asks = relays && (!is_stranger || is_settled);
            lease::challenge_relay relay;
            if (asks) {
                relay = [this](server_link& asking, std::span<const std::byte> said,
                               bool is_answered) {
                    return relay_challenge(asking, said, is_answered);
                };
            }
            last = co_await lease_.open(link, relay);
            if (last.what == opening::outcome::ready) co_return last;
            const bool goes_on = may_try_another(link, last);
            lease_.drop(link);
            // A standby that lags may lack the role, its password or the database.
            if (is_settled && last.error.sqlstate == "53300") primary_full = last.error;
            if (!is_settled && primary_full && last.what == opening::outcome::refused)
                last.error = *primary_full;
            // A password in clear text we ask for ourselves.
            needs_primary = is_stranger && !asks && last.what == opening::outcome::challenged &&
                            (last.asked == challenge::md5 || last.asked == challenge::scram);
            if (!goes_on && !needs_primary) break;
            if (goes_on && primary_full && stand_in(true) < 0 && is_lasting_limit(*primary_full)) {
                last.what = opening::outcome::refused;
                last.error = *primary_full;
                break;
            }
        }
        if (home_.loop.now() >= give_up) break;
        const bool was_last = node < 0 || node == client_.cluster().view->primary;
        if (was_last && home_.loop.now() >= lease_.outage_wait_end()) break;
    }
    if (last.what == opening::outcome::unreachable) {
        if (last.error.message.empty()) last.error = no_server_error();
        if (last.error.hint.empty()) last.error.hint = client_.cluster().view->outage.hint;
    }
    lease_.return_turn();  // the client may take its time now
    co_return last;
}

/// Waits for RESUME. authentication_timeout does not run meanwhile.
task<> client_login::wait_while_paused()
{
    if (!lease_.is_held_back()) co_return;
    release_waiters();
    timeout_.stop();
    co_await lease_.wait_for_resume();
    timeout_.start(client_.settings->authentication_timeout);
}

/// A link to the primary, by the session's start-up message and its pool's credential; right after
/// the start the primary is waited for. While it lets nobody in, a standby does. `relays`: see
/// link_login.
task<opening> client_login::open_login_link(bool relays)
{
    auto outcome = co_await open_unless_cached(login_question::own_connection, relays, {});
    co_return std::move(*outcome);
}

/// Like open_login_link(), but returns nullopt if the answer is cached when a pool slot is free.
task<std::optional<opening>> client_login::open_unless_cached(login_question question, bool relays,
                                                              clock::duration waited)
{
    co_await wait_while_paused();
    auto& pool = client_.cluster().links;
    const bool is_stranger = relays && !client_.pool->credential;
    if (!lease_.has_turn() &&
        !(is_stranger ? pool.has_free_turn(*client_.pool) : lease_.take_turn_now()))
        lease_.take_extra_turn();
    if (lease_.has_extra_turn()) {
        // Nobody is asked anything meanwhile: who would have to be waits like the others.
        auto outcome = co_await open_with_turn(false, waited);
        const bool waits = (relays && outcome.what == opening::outcome::challenged) ||
                           outcome.what == opening::outcome::no_room;
        if (!waits) co_return outcome;
        if (outcome.what == opening::outcome::challenged) release_waiters();
    }
    opening outcome;
    const auto turn = co_await lease_.take_turn(false, is_stranger);
    if (turn == lease::turn_outcome::taken) {
        if (!is_cached(question)) co_return co_await open_with_turn(relays, waited);
        lease_.return_turn();
        co_return std::nullopt;
    }
    outcome.what = opening::outcome::abandoned;
    if (turn == lease::turn_outcome::refused) {
        outcome.what = opening::outcome::no_room;
        outcome.error = {.sqlstate = "53300", .message = "sorry, too many clients already"};
    }
    co_return outcome;
}

/// Why no server has let the client in. What a server says of a password that only it can judge is
/// the answer to a guess.
task<> client_login::tell_login_failure(opening outcome)
{
    if (client_.is_over()) co_return;
    if (outcome.what == opening::outcome::abandoned) {
        if (client_.is_timed_out()) client_.send_fatal(protocol::authentication_late());
        co_return;
    }
    std::string why;
    const bool is_wrong_secret = outcome.error.sqlstate == protocol::sqlstate::invalid_password;
    if (is_wrong_secret && client_.pool->credential) {
        client_.cluster().links.retire(*client_.pool->credential, client_.user());
        if (!must_be_judged_) why = "the server rejected the stored password";
    }
    // 28P01 would make the client ask its user for another password.
    if (is_wrong_secret && has_server_user_) outcome.error.sqlstate = "28000";
    co_await refuse_login(std::move(outcome.error), std::move(why));
}

}  // namespace pgtorii::core
