#include "core/links/link_home.hpp"

#include "config/parameters/definitions.hpp"

#include <algorithm>
#include <utility>

namespace pgtorii::core {

link_home::link_home(runtime::worker& worker_loop, link_pool& shared_links,
                     runtime::side_threads& calculations, settings_ptr first_settings,
                     runtime::tls_contexts first_tls, ha::cluster_view_ptr first_view)
    : loop(worker_loop),
      links(shared_links),
      settings(std::move(first_settings)),
      tls(std::move(first_tls)),
      view(std::move(first_view)),
      idle(shared_links, worker_loop),
      calculations_(calculations)
{
}

server_place link_home::place_of(int node) const
{
    if (node < 0 || static_cast<std::size_t>(node) >= view->nodes.size()) return {};
    const auto& target = view->nodes[static_cast<std::size_t>(node)];
    return {target.addresses, target.certificate_name(), tls.servers};
}

server_place link_home::place_for(const server_connection& link) const
{
    auto place = place_of(link.node());
    if (!settings->definition || place.addresses.empty()) return place;
    const auto& hosts = view->at(link.node()).hosts;
    const auto& family = link.owning_pool()->family;
    const auto turn =
        family ? family->host_turn.fetch_add(settings->definition->is_round_robin ? 1 : 0) : 0;
    place.addresses.clear();
    for (std::size_t i = 0; i < hosts.size(); ++i) {
        const auto& host = hosts[(turn + i) % hosts.size()];
        place.addresses.append_range(host.addresses);
        place.hosts.resize(place.addresses.size(), host.name);
    }
    return place;
}

void link_home::note_host(const pool& of, std::string_view host, bool has_answered) const
{
    if (!of.family || !settings->definition || settings->definition->is_round_robin) return;
    const auto& hosts = view->at(0).hosts;
    const auto found = std::ranges::find(hosts, host, &ha::resolved_host::name);
    if (found != hosts.end())
        of.family->host_turn =
            static_cast<std::size_t>(found - hosts.begin()) + (has_answered ? 0 : 1);
}

server_place link_home::place_of(const server_connection& link) const
{
    auto place = place_of(link.node());
    if (!link.host.empty()) place.host = link.host;
    place.addresses.assign(1, link.address);
    return place;
}

void link_home::derive_keys(const credential_ptr& known,
                            const protocol::scram_client::derivation& wanted,
                            const awaited_keys& into)
{
    const auto deliver = into.deliver();
    if (const auto kept = known->kept_keys(wanted)) return deliver(*kept);
    const auto derive = [known, wanted, deliver, is_wanted = into.is_wanted()] {
        if (is_wanted()) deliver(known->derive(wanted));
    };
    if (!calculations_.run(derive)) deliver(runtime::aborted());
}

credential_ptr link_home::credential_of(const std::shared_ptr<const config::secret>& password)
{
    if (const auto found = credentials_.find(password); found != credentials_.end())
        return found->second;
    std::erase_if(credentials_, [](const auto& each) { return each.first.expired(); });
    return credentials_[password] = credential::of_password(password->view());
}

}  // namespace pgtorii::core
