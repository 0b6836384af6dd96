#pragma once

#include "core/links/cancel_sender.hpp"
#include "core/links/link_opening.hpp"
#include "core/links/link_pool.hpp"
#include "core/links/server_link.hpp"
#include "core/runtime/task.hpp"
#include "core/session/parts/client.hpp"
#include "core/session/parts/scoped_timeout.hpp"
#include "core/session/parts/session_record.hpp"
#include "core/session/parts/transaction.hpp"
#include "core/session/worker/cluster_context.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <forward_list>
#include <functional>
#include <memory>
#include <span>
#include <string_view>
#include <vector>

namespace pgtorii::core {

/// A session's hold on links: its turn, the links that it has, and the way to more.
///
/// Invariants:
/// - Who has links has a turn, or that of a login; there is at most one link for each node.
/// - A session stands in the queue at most once, and a turn that it is granted is never lost.
/// - Nothing is sent to a link while a cancel request for it is under way.
class lease {
public:
    lease(client& whose, session_record& record, const transaction& at_hand)
        : client_(whose),
          record_(record),
          transaction_(at_hand)
    {
    }
    /// A session that was cut short gives back what it holds all the same.
    ~lease();
    lease(const lease&) = delete;
    lease& operator=(const lease&) = delete;

    /// Selects the cluster of the client. Must be called before a slot or a connection is taken.
    void select_cluster(cluster_context& selected)
    {
        client_.select_cluster(selected);
        cluster_ = &selected;
    }

    // Turns. lease_turn.cpp
    bool has_turn() const { return has_turn_; }
    /// `missed`: cancelled, late, or the session is over. `refused`: too many wait already.
    enum class turn_outcome : std::uint8_t { taken, missed, refused };
    /// Waits first-in-first-out for the right to hold links; strangers behind all others.
    runtime::task<turn_outcome> take_turn(bool may_tell, bool is_stranger = false);
    /// A turn, if there is one without waiting.
    bool take_turn_now();
    /// A login needs a link for a moment only: it goes on while all turns are taken, perhaps by
    /// sessions that the administrator logs in to look at.
    void take_extra_turn();
    bool has_extra_turn() const { return has_extra_turn_; }
    /// Links that a session of this worker and pool has left, with their turn: if there are
    /// several, such as were used for that node.
    bool take_idle(int node = -1);
    void return_turn();
    /// A server has let it in.
    void end_being_stranger();
    /// All links go to whoever has something to do. `node`: was used last.
    void hand_on(int node);
    /// The link of a login is leased at the first statement, by whoever comes first; but one on
    /// which the client has proven himself to the server, or on which a login event trigger has
    /// run, is the session's own to its end.
    void keep_login_link();
    /// Since when it waits for a turn; null: it doesn't.
    const clock::time_point* waits_since() const { return waiting_ ? &waiting_->since : nullptr; }

    // Links. lease.cpp
    link_list links;
    /// The client proved itself to one server: that link is all it has.
    bool is_exclusive = false;
    int balanced_node = -1;  ///< The session's load balance node, or -1.

    bool shares_links() const
    {
        return client_.mode != config::pool_mode::session && !is_exclusive;
    }
    server_link* link_to(int node) const
    {
        for (const auto& link : links) {
            if (link->node() == node) return link.get();
        }
        return nullptr;
    }
    /// The node that the session's writes go to; -1: none.
    int main_node() const
    {
        if (is_exclusive) return links.empty() ? -1 : links.front()->node();
        return transaction_.main_node(cluster_->view->primary);
    }
    server_link* main_link() const { return link_to(main_node()); }
    void drop(server_link& link);
    /// What is left of them ends, cancel requests too.
    void close();
    /// One to a node that the session has none to: a parked one, or a new one. `is_blind`: the unit
    /// at hand can't show which custom settings the server knows.
    runtime::task<opening> obtain(int node, bool must_be_unused, bool is_blind);
    /// For a login: opens the link to the primary that the session would have to open later, if it
    /// needs no wait for a turn. Without success the session has neither link nor turn.
    /// `needs_proof`: a server that does not ask for the secret is no success.
    runtime::task<> open_ahead(bool needs_proof);
    /// Passes a server's challenge to the client, and back what he answers. False: the login is
    /// over.
    using challenge_relay = std::function<runtime::task<bool>(
        server_link& link, std::span<const std::byte> challenge, bool wants_answer)>;
    /// Connects and logs in.
    runtime::task<opening> open(server_link& link, const challenge_relay& relay);
    /// A cancel request for what runs there.
    void cancel(server_link& link);
    void cancel_now(server_link& link);
    /// Those that are through go.
    void forget_cancels();
    /// Its server is down, as the control plane sees it (a reload may also have taken it away).
    bool is_dead(const server_link& link) const
    {
        return !cluster_->view->is_valid(link.node(), link.node_generation);
    }
    bool has_dead_link() const;
    /// Takes a ParameterStatus. A standby that reports its promotion is probed at once.
    void note_role(int node, std::string_view parameter, std::string_view value) const;
    /// A server has said something, takes more again, or is not what it was: to be looked into.
    bool has_news() const
    {
        return std::ranges::any_of(links, [this](const auto& link) {
            return link->transport.is_readable() || !link->output.is_empty() ||
                   !cluster_->view->is_current(link->node(), link->node_generation) ||
                   lets_nobody_in(link->node());
        });
    }
    /// A message to the client has been begun and its rest is not here yet: nothing else may be
    /// said.
    bool is_message_under_way() const
    {
        return std::ranges::any_of(links, [](const auto& link) {
            return link->skip_bytes > 0 && link->skip_is_forwarded;
        });
    }
    /// What a server has told at the login, as the client is to hear it.
    welcome welcome_by(const server_link& link) const;
    /// A server has just let this session's user in: the next of his pool needn't ask it.
    void keep_welcome(welcome told);

    // Servers. lease_servers.cpp
    /// A node was found unreachable: not again while the view is the same.
    void avoid(int node);
    bool avoids(int node) const
    {
        return seldom_ && seldom_->avoided_epoch == cluster_->view->epoch &&
               std::ranges::find(seldom_->avoided, node) != seldom_->avoided.end();
    }
    /// As the control plane has found.
    bool lets_nobody_in(int node) const
    {
        const auto id = static_cast<std::size_t>(node);
        return id < cluster_->view->nodes.size() && cluster_->view->nodes[id].is_closed;
    }
    /// Waits until the view has a primary that this session has not just found unreachable, or
    /// (since one refused connect is no verdict) a second has passed since; or until `or_else`.
    /// False: not by `until`.
    runtime::task<bool> wait_for_primary(clock::time_point until,
                                         std::function<bool()> or_else = {});
    /// It waits for a new view, whatever links it has.
    bool waits_for_view = false;
    /// PAUSE holds back who has no link. One that keeps its link goes on: PAUSE waits for its end.
    bool is_held_back() const { return cluster_->paused && links.empty() && is_paused(); }
    runtime::task<> wait_for_resume();
    /// Since when PAUSE holds it back; the clock's epoch: it doesn't.
    clock::time_point held_since() const
    {
        return seldom_ ? seldom_->held_since : clock::time_point{};
    }

    // Numbers from sequences, which its links are kept for. lease_numbers.cpp
    bool keeps_numbers() const { return number_keeping_ > 0 && client_.pool->keeps_numbers; }
    bool has_left_numbers() const { return has_left_numbers_; }
    void note_numbers_missed();
    void forget_numbers();

private:
    /// What most sessions never need.
    struct seldom_needed {
        std::unique_ptr<runtime::deadline> keeping;  // armed: others want what is kept for it
        std::vector<int> avoided;
        std::uint64_t avoided_epoch = 0;  // of the view under which those were found unreachable
        std::forward_list<std::unique_ptr<cancel_sender>> cancels;
        clock::time_point told_of_wait_at{};  // that all links are in use
        clock::time_point held_since{};
    };
    seldom_needed& seldom()
    {
        if (!seldom_) seldom_ = std::make_unique<seldom_needed>();
        return *seldom_;
    }

    void tell_of_wait();
    void leave_queue();
    bool is_paused() const;
    void take_over(link_list&& more);
    void note_taken_over(server_link& link);
    runtime::task<opening> reach_server(server_link& link, const challenge_relay& relay,
                                        std::chrono::milliseconds limit,
                                        scoped_timeout* login_timeout);
    bool is_given_up(const server_link& link, opening& outcome) const;
    bool is_main_in_recovery(const server_link& link) const;
    session_key keeper_of_numbers();
    void bound_keeping();

    client& client_;
    cluster_context* cluster_ = nullptr;  // the client's; the copy saves a load
    session_record& record_;
    const transaction& transaction_;
    std::unique_ptr<waiting_session> waiting_;  // null: it doesn't stand in the queue
    std::unique_ptr<seldom_needed> seldom_;
    bool has_turn_ = false;
    bool has_strangers_turn_ = false;
    bool has_extra_turn_ = false;      // for its login alone
    bool has_left_numbers_ = false;    // of sequences, with a link that others may have now
    std::uint8_t number_keeping_ = 0;  // so many times more its links are kept for it
};

}  // namespace pgtorii::core
