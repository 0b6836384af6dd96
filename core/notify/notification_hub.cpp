#include "core/notify/notification_hub.hpp"

#include <algorithm>
#include <utility>

namespace pgtorii::core {

notification_hub::notification_hub(const link_home& host, runtime::side_threads& calculations)
    : host_(host),
      home_(host.loop, links_, calculations, host.settings, host.tls, host.view)
{
}

void notification_hub::subscribe(subscription_ptr added, int node)
{
    home_.loop.post([this, added = std::move(added), node] {
        auto& connection = connections_[added->login->name];
        if (connection && !connection->is_done()) return connection->add(added, node);
        copy_host_settings();
        is_in_use_ = true;
        connection = std::make_unique<listening_connection>(
            home_, added, node, [this] { home_.loop.post([this] { review_connections(); }); });
        connection->start();
    });
}

void notification_hub::unsubscribe(subscription_ptr removed)
{
    home_.loop.post([this, removed = std::move(removed)] {
        const auto found = connections_.find(removed->login->name);
        if (found != connections_.end()) found->second->remove(*removed);
    });
}

void notification_hub::publish(ha::cluster_view_ptr view)
{
    home_.loop.post([this, view = std::move(view)] {
        home_.view = view;
        copy_host_settings();
        for (const auto& [database, each] : connections_) each->on_view_changed();
        review_connections();
    });
}

void notification_hub::close(std::string name)
{
    home_.loop.post([this, name = std::move(name)] {
        for (const auto& [database, each] : connections_) {
            if (name.empty() || database == name) each->close();
        }
    });
}

void notification_hub::drain()
{
    home_.loop.post([this] {
        for (const auto& [database, each] : connections_) each->drain();
    });
}

void notification_hub::when_settled(std::function<void()> done)
{
    home_.loop.post([this, done = std::move(done)] {
        waiters_.push_back(done);
        review_connections();
    });
}

void notification_hub::copy_host_settings()
{
    home_.settings = host_.settings;
    home_.tls = host_.tls;
    home_.edition = host_.edition;
    home_.passwords = host_.passwords;
}

void notification_hub::review_connections()
{
    std::erase_if(connections_, [](const auto& each) { return each.second->is_done(); });
    is_in_use_ = !connections_.empty();
    if (std::ranges::any_of(connections_, [](const auto& each) { return each.second->is_busy(); }))
        return;
    for (const auto& done : std::exchange(waiters_, {})) done();
}

}  // namespace pgtorii::core
