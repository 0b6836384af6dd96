// Takes and returns pool slots, which permit holding server connections, and queues for them.

#include "core/session/parts/lease.hpp"

#include "core/base/counted.hpp"
#include "core/session/worker/cluster_context.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

namespace pgtorii::core {

using runtime::task;

namespace {

/// Where sessions share links: a client that has waited so long is told.
constexpr std::chrono::seconds long_wait{2};
/// ... and told again after that time: when all clients wait long for each statement, the notices
/// would add to what they wait for.
constexpr std::chrono::seconds long_wait_reminder{60};

/// Whose connections are all in use, and what the number of them comes from.
struct bound_words {
    turn_bound::kind what;
    std::string_view whose;
    std::string_view hint;
};
constexpr bound_words all_bound_words[] = {
    {turn_bound::kind::all, "",
     "The connections to a server are limited to num_init_children * max_pool."},
    {turn_bound::kind::pool, " for this user, database and set of startup parameters",
     "The limit is set by num_init_children."},
    {turn_bound::kind::user, " for this user", "The limit is set by user_connection_limit_list."},
    {turn_bound::kind::database, " for this database",
     "The limit is set by database_connection_limit_list."},
    {turn_bound::kind::node, " that clients may have to the primary",
     "The limit is set by node_connection_limit_list."},
};

/// Warns if pinned sessions are the reason for a long wait.
void log_pinned_pool(const client& client, turn_bound bound)
{
    using kind = turn_bound::kind;
    const bool is_pool = bound.what == kind::pool;
    const auto detail = client.cluster().pins.report_shortage(
        is_pool || bound.what == kind::user ? client.user() : "",
        is_pool || bound.what == kind::database ? client.database() : "", bound.count,
        std::chrono::system_clock::now());
    if (detail.empty()) return;
    client.write_log(
        config::message_level::warning,
        {.message = "clients are waiting for server connections held by pinned sessions",
         .detail = detail,
         .hint = "SHOW POOL_PINS lists the sessions."});
}

}  // namespace

void lease::tell_of_wait()
{
    seldom().told_of_wait_at = cluster_->loop.now();
    const auto& pool = cluster_->links;
    const auto bound = pool.bound_of(*waiting_);
    if (shares_links()) log_pinned_pool(client_, bound);
    const auto& words = *std::ranges::find(all_bound_words, bound.what, &bound_words::what);
    client_.notify(
        config::message_level::notice,
        {.sqlstate = "53300",
         .message = "waiting for a server connection",
         .detail = fmt::format("The limit of {}{} is reached, with {} ahead in the queue.",
                               counted(bound.count, "server connection"), words.whose,
                               counted(pool.count_ahead_of(*waiting_), "client")),
         .hint = std::string{words.hint}});
}

/// A link of the session's pool is its own now, with the record of what it has.
void lease::note_taken_over(server_link& link)
{
    link.note_leased(cluster_->loop.now());
    link.note_sharer(client_.began);
    bool needs_reset =
        link.notice_catalog_change() && client_.catalog().take_outdated(link.judged_names);
    if (link.last_holder != client_.identity() && link.last_holder != session_key{}) {
        link.previous_holder_left = link.returned_at;
        link.residue.change_client();
        needs_reset |= link.residue.remove(residue::foreign_settings);
    } else if (link.last_holder == client_.identity() && link.numbers_version != numbers_version_) {
        link.residue.add(
            residue::foreign_sequences);  // the session has obtained later values elsewhere
    }
    if (needs_reset) [[unlikely]]
        link.settings = session_settings::with_unknown(link.settings);
    // Most often it is as the session wants it, and nothing has to be brought.
    if (link.settings_version != server_link::unknown_version || !record_.settings.is_certain() ||
        link.residue.has(residue::foreign_plans)) {
        return;
    }
    if (session_settings::are_equal(link.settings, record_.settings.link_settings()))
        link.settings_version = record_.settings.version();
}

/// Links that another session of this worker and pool has left, still under watch.
void lease::take_over(link_list&& more)
{
    if (links.empty()) {
        links = std::move(more);
    } else {
        std::ranges::move(more, std::back_inserter(links));
    }
    for (const auto& link : links) {
        link->transport.watch_for(client_.events, event_link_in, event_link_out);
        note_taken_over(*link);
    }
}

bool lease::take_idle(int node)
{
    link_list found;
    if (keeps_numbers()) {
        found = cluster_->idle.take_kept(*client_.pool, client_.identity());
        if (found.empty()) reservation_.end();
    }
    if (prefers_last_links_ && found.empty()) [[unlikely]]
        found = cluster_->idle.take_last_of(*client_.pool, client_.identity());
    if (found.empty())
        found = cluster_->idle.take(*client_.pool, {.settings = record_.settings.link_settings(),
                                                    .application_name = client_.application_name(),
                                                    .known = record_.custom_names,
                                                    .node = node});
    if (found.empty()) return false;
    has_turn_ = true;
    take_over(std::move(found));
    return true;
}

bool lease::take_turn_now()
{
    if (shares_links() && take_idle()) return true;
    auto& pool = cluster_->links;
    // Behind others it stands in the queue, and no worker keeps idle ones then.
    if (pool.has_waiters()) return false;
    // Idle ones of this worker, of whatever pool, make room.
    do {
        has_turn_ = pool.take_turn(client_.pool);
    } while (!has_turn_ && cluster_->idle.release_oldest(cluster_->loop.now()));
    return has_turn_;
}

void lease::end_being_stranger()
{
    if (std::exchange(has_strangers_turn_, false)) cluster_->links.end_strangers_turn();
}

void lease::return_turn()
{
    end_being_stranger();
    if (std::exchange(has_extra_turn_, false)) {
        cluster_->links.return_look_up_turn(*client_.pool, cluster_->loop.index(),
                                            link_pool::look_up_turn::extra);
    }
    if (std::exchange(has_turn_, false))
        cluster_->links.return_turn(*client_.pool, cluster_->loop.index());
}

/// Stands in the queue no more. A turn that has been granted meanwhile is kept, for the next
/// statement or until the session has nothing to do.
void lease::leave_queue()
{
    if (!waiting_) return;
    if (!cluster_->links.leave_queue(*waiting_)) {
        has_turn_ = true;
        has_strangers_turn_ = waiting_->is_stranger;
        take_over(std::move(waiting_->links));
    }
    waiting_.reset();
}

task<lease::turn_outcome> lease::take_turn(bool may_tell, bool is_stranger)
{
    if (has_turn_ || (!is_stranger && take_turn_now())) co_return turn_outcome::taken;
    auto& pool = cluster_->links;
    waiting_ = std::make_unique<waiting_session>();
    waiting_->of = client_.pool;
    waiting_->is_stranger = is_stranger;
    waiting_->worker = cluster_->loop.index();
    waiting_->since = cluster_->loop.now();
    // It captures no more than a std::function holds without an allocation. The session is there:
    // it can't end without leaving the queue.
    waiting_->granted = [this](bool is_here) {
        if (is_here) return client_.events.raise(event_turn);
        cluster_->loop.post(
            [&owner = client_.home, session = client_.id] { owner.wake(session, event_turn); });
    };
    const auto outcome = pool.take_turn_or_queue(*waiting_);
    if (outcome != link_pool::turn::queued) {
        waiting_.reset();
        has_turn_ = outcome == link_pool::turn::taken;
        has_strangers_turn_ = has_turn_ && is_stranger;
        co_return has_turn_ ? turn_outcome::taken : turn_outcome::refused;
    }
    const auto since = waiting_->since;
    cluster_->recall_idle();
    runtime::deadline pause{client_.events, event_pause};
    scoped_timeout timeout{client_};

    if (may_tell) {
        // Where links are shared, a short wait is nothing to speak of.
        if (!shares_links()) {
            tell_of_wait();
        } else if (!seldom_ || seldom_->told_of_wait_at == clock::time_point{} ||
                   cluster_->loop.now() - seldom_->told_of_wait_at >= long_wait_reminder) {
            cluster_->loop.arm(pause, long_wait);
        }
        timeout.start(client_.settings->query_wait_timeout);
    }
    bool is_granted = false;
    while (!is_granted && !client_.is_over() && !client_.wants_cancel && !client_.is_timed_out()) {
        const auto events = co_await client_.wait();
        // What is told may be an earlier wait's, which has not been waited for to its end.
        if (events & event_turn) is_granted = !pool.is_queued(*waiting_);
        client_.note(events);
        if (pause.has_passed() && !is_granted) {
            pause.disarm();
            tell_of_wait();
        }
        client_.flush();
    }
    leave_queue();
    const auto waited = cluster_->loop.now() - since;
    client_.home.figures.turn_waits.add(waited);
    if (client_.figures) {
        client_.figures->wait_time.add(static_cast<std::uint64_t>(
            std::chrono::duration_cast<std::chrono::microseconds>(waited).count()));
    }

    // A client that left in the same moment: the session ends, and the turn goes on to the next.
    co_return is_granted && !client_.is_over() ? turn_outcome::taken : turn_outcome::missed;
}

void lease::keep_login_link()
{
    if (has_extra_turn_) {
        for (auto& link : links) cluster_->links.put(std::move(link), cluster_->loop.now());
        links.clear();
        return return_turn();
    }
    const bool is_own =
        is_exclusive || (!links.empty() && links.back()->residue.has(residue::login_trigger));
    if (!is_own && client_.settings->connection_cache) {
        has_turn_ = false;
        cluster_->links.return_turn(*client_.pool, cluster_->loop.index(), std::exchange(links, {}),
                                    cluster_->loop.now());
    }
    if (links.empty()) return;
    links.back()->note_leased(cluster_->loop.now());
    links.back()->note_sharer(client_.began);
}

void lease::take_extra_turn()
{
    using look_up_turn = link_pool::look_up_turn;
    const auto taken = cluster_->links.take_look_up_turn(*client_.pool);
    has_turn_ = taken == look_up_turn::session;
    has_extra_turn_ = taken == look_up_turn::extra;
}

void lease::hand_on(int node)
{
    has_turn_ = false;
    const auto keeper = keeper_of_numbers();
    cluster_->idle.put(*client_.pool, std::move(links), cluster_->loop.now(), node, keeper);
    links.clear();
    bound_keeping();
}

}  // namespace pgtorii::core
