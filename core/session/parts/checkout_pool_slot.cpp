// Takes and returns pool slots, which permit holding server connections.

#include "core/session/parts/checkout.hpp"

#include "core/session/worker/cluster_context.hpp"

#include <algorithm>
#include <utility>

namespace pgtorii::core {

/// Updates the recorded state of a pooled connection that the session has just checked out.
void checkout::note_checked_out(server_link& link)
{
    link.note_leased(cluster_->loop.now());
    link.note_sharer(client_.began);
    bool needs_reset =
        link.notice_catalog_change() && client_.catalog().take_outdated(link.judged_names);
    if (link.last_holder != client_.identity() && link.last_holder != session_key{}) {
        link.previous_holder_left = link.returned_at;
        link.residue.change_client();
        needs_reset |= link.residue.remove(residue::foreign_settings);
    } else if (link.last_holder == client_.identity()) {
        sequences.note_return(link);
    }
    if (needs_reset) [[unlikely]]
        link.settings = session_settings::with_unknown(link.settings);
    // Usually the connection already has the session's settings, and needs no replay.
    if (link.settings_version != server_link::unknown_version || !record_.settings.is_certain() ||
        link.residue.has(residue::foreign_plans)) {
        return;
    }
    if (session_settings::are_equal(link.settings, record_.settings.link_settings()))
        link.settings_version = record_.settings.version();
}

pool_slot checkout::slot_in(int server) const
{
    return {&cluster_->links.account_of(*client_.pool, server), cluster_->loop.index()};
}

void checkout::note_slot(int server)
{
    always_assert(server == primary_budget ? !has_primary_slot_ : unused_slot_node_ < 0);
    if (server == primary_budget)
        has_primary_slot_ = true;
    else
        unused_slot_node_ = static_cast<std::int16_t>(server);
}

server_link& checkout::add_connection(std::unique_ptr<server_link> link)
{
    if (unused_slot_node_ == link->node() && !link->slot)
        link->slot = slot_in(std::exchange(unused_slot_node_, -1));
    if (links.capacity() == 0) links = cluster_->idle.borrow_list();
    return *links.emplace_back(std::move(link));
}

/// Takes a connection and its pool slot that another session of this worker and pool has released.
/// Its socket is still registered with the event loop.
void checkout::adopt_connection(std::unique_ptr<server_link> link)
{
    if (link->slot.account->server() == primary_budget) {
        link->slot = {};
        note_slot(primary_budget);
    }
    // The session already has a connection to this node if its standby has been promoted.
    if (connection_to(link->node())) [[unlikely]]
        return cluster_->links.put(std::move(link), cluster_->loop.now());
    link->transport.watch_for(client_.events, event_server_in, event_server_out);
    note_checked_out(add_connection(std::move(link)));
}

bool checkout::take_idle(int server)
{
    auto& idle = cluster_->idle;
    // The connection reserved for currval() is held during reads on a standby too, or it could be
    // lost meanwhile.
    if (sequences.has_reservation() && !has_primary_slot_ && transaction_.status() == 'I') {
        if (auto kept = sequences.take_reserved()) adopt_connection(std::move(kept));
        if (has_primary_slot_ && server == primary_budget) return true;
    }
    std::unique_ptr<server_link> found;
    if (prefers_last_connections_) [[unlikely]]
        found = idle.take_last_of(*client_.pool, server, client_.identity());
    if (!found)
        found = idle.take(*client_.pool, server,
                          {.settings = record_.settings.link_settings(),
                           .application_name = client_.application_name(),
                           .known = record_.custom_names});
    if (!found) return false;
    adopt_connection(std::move(found));
    return true;
}

bool checkout::take_slot_now(int server)
{
    if (server == primary_budget ? has_primary_slot_ : unused_slot_node_ == server) return true;
    return_standby_slot();
    if (shares_connections() && client_.is_logged_in && take_idle(server)) return true;
    const auto slot = slot_in(server);
    if (slot.account->is_contended()) return false;
    // Free a pool slot by releasing this worker's idle connections, whichever pool they belong to.
    for (const budget_limit* exhausted = nullptr; !cluster_->links.take_slot(slot, &exhausted);) {
        if (!cluster_->idle.release_oldest(exhausted)) return false;
    }
    note_slot(server);
    return true;
}

void checkout::return_standby_slot()
{
    if (unused_slot_node_ >= 0)
        cluster_->links.return_slot(slot_in(std::exchange(unused_slot_node_, -1)));
}

void checkout::release_unused_pool_slots()
{
    return_standby_slot();
    if (has_primary_slot_ && links.empty() && shares_connections() && !transaction_.is_open())
        release_pool_slots();
}

void checkout::note_authenticated()
{
    if (std::exchange(has_unauthenticated_slot_, false)) cluster_->links.end_strangers_turn();
}

void checkout::release_pool_slots()
{
    note_authenticated();
    return_standby_slot();
    if (std::exchange(has_extra_slot_, false)) {
        cluster_->links.return_look_up_turn(*client_.pool, cluster_->loop.index(),
                                            link_pool::look_up_turn::extra);
    }
    if (std::exchange(has_primary_slot_, false))
        cluster_->links.return_slot(slot_in(primary_budget));
}

void checkout::keep_or_release_login_connection()
{
    const bool is_own =
        is_exclusive || (!links.empty() && links.back()->residue.has(residue::login_trigger));
    if (has_extra_slot_ || (!is_own && client_.settings->connection_cache)) {
        for (auto& link : std::exchange(links, {}))
            cluster_->links.put(std::move(link), cluster_->loop.now());
        release_pool_slots();
    }
    if (links.empty()) return;
    links.back()->note_leased(cluster_->loop.now());
    links.back()->note_sharer(client_.began);
}

void checkout::take_extra_slot()
{
    using look_up_turn = link_pool::look_up_turn;
    const auto taken = cluster_->links.take_look_up_turn(*client_.pool, cluster_->loop.index());
    has_primary_slot_ = taken == look_up_turn::session;
    has_extra_slot_ = taken == look_up_turn::extra;
}

void checkout::release_connections()
{
    const auto reserved_for = sequences.note_release(links, !cluster_->paused || !is_paused());
    const int primary = cluster_->view->primary;
    // The primary's connection is released last, so that the next transaction finds the standby's
    // pool slot free.
    std::unique_ptr<server_link> main;
    for (auto& link : links) {
        if (link->slot && link->node() != primary)
            cluster_->idle.put(std::move(link));
        else if (!link->slot && has_primary_slot_ && link->node() == primary)
            main = std::move(link);
        else  // its server has changed roles
            cluster_->links.put(std::move(link), cluster_->loop.now());
    }
    links.clear();
    cluster_->idle.return_list(std::exchange(links, {}));
    if (main) {
        has_primary_slot_ = false;
        main->slot = slot_in(primary_budget);
        cluster_->idle.put(std::move(main), reserved_for);
    }
    release_pool_slots();
}

}  // namespace pgtorii::core
