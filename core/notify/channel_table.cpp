#include "core/notify/channel_table.hpp"

#include <cstdlib>
#include <utility>

namespace pgtorii::core {

void channel_table::add(const subscription_ptr& added)
{
    subscriptions_.emplace(added->id, added);
    pending_.emplace(added.get(), update_count_ + 1);
    for (const auto& name : added->channels) {
        channels_[name].subscribers.insert(added.get());
        changed_channels_.insert(name);
    }
}

void channel_table::remove(const subscription& removed)
{
    const auto found = subscriptions_.extract(removed.id);
    if (found.empty()) return;
    pending_.erase(found.mapped().get());
    for (const auto& name : removed.channels) {
        channels_[name].subscribers.erase(found.mapped().get());
        changed_channels_.insert(name);
    }
}

std::string channel_table::begin_update()
{
    ++update_count_;
    std::string sql;
    for (const auto& name : std::exchange(changed_channels_, {})) {
        auto& changed = channels_[name];
        const bool is_wanted = !changed.subscribers.empty();
        if (std::exchange(changed.is_on_server, is_wanted) != is_wanted)
            sql += channel_statement(is_wanted ? "LISTEN" : "UNLISTEN", name);
        if (!is_wanted) channels_.erase(name);
    }
    return sql;
}

void channel_table::end_update()
{
    for (auto each = pending_.begin(); each != pending_.end();) {
        const bool is_confirmed = each->second <= update_count_;
        if (is_confirmed) each->first->activate();
        each = is_confirmed ? pending_.erase(each) : std::next(each);
    }
}

void channel_table::forget_connection()
{
    for (auto& [name, each] : channels_) {
        each.is_on_server = false;
        changed_channels_.insert(name);
    }
}

void channel_table::dispatch(notification received)
{
    if (received.channel == marker_channel()) {
        const auto found =
            subscriptions_.find(std::strtoull(received.payload.c_str(), nullptr, 10));
        if (found != subscriptions_.end()) found->second->mark(received.payload);
        return;
    }
    const auto found = channels_.find(received.channel);
    if (found == channels_.end()) return;
    const auto shared = std::make_shared<const notification>(std::move(received));
    for (auto* const each : found->second.subscribers) each->push(shared);
}

void channel_table::lose_all()
{
    for (const auto& [id, each] : subscriptions_) each->lose();
    *this = {};
}

}  // namespace pgtorii::core
