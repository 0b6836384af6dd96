#include "core/peers/peer_directory.hpp"

#include "core/runtime/control/background_job.hpp"
#include "ha/client/address_source_io.hpp"

#include <algorithm>
#include <utility>

namespace pgtorii::core {

peer_directory::peer_directory(runtime::task_group& tasks, std::function<void()> on_lookup)
    : tasks_(tasks),
      on_lookup_(std::move(on_lookup))
{
}

void peer_directory::set_hosts(const std::vector<config::peer_host>& hosts)
{
    std::erase_if(entries_, [&](const entry_ptr& each) {
        return std::ranges::count(hosts, each->host) == 0;
    });
    for (const auto& host : hosts) {
        if (std::ranges::count(entries_, host, &entry::host) > 0) continue;
        const auto name = std::make_shared<entry>(entry{host, runtime::timer{tasks_.home()}});
        entries_.push_back(name);
        if (const auto literal = ha::literal_address(host.name, host.port)) {
            name->addresses = {*literal};
            name->as_of = clock::time_point::max();
        } else {
            tasks_.spawn([this, name] { return keep_resolving(name); });
        }
    }
}

void peer_directory::refresh(clock::time_point since)
{
    wanted_since_ = std::max(wanted_since_, since);
    for (const auto& each : entries_) each->pause.cancel();
}

runtime::awaitable<> peer_directory::keep_resolving(entry_ptr name)
{
    constexpr std::chrono::milliseconds period{10'000};
    constexpr std::chrono::milliseconds period_min{500};
    while (std::ranges::count(entries_, name) > 0) {
        const auto began = clock::now();
        runtime::background_job<result<std::vector<ha::socket_address>>> lookup{
            tasks_.home(), [host = name->host] { return ha::ask_resolver(host.name, host.port); }};
        while (!lookup.is_over()) {
            co_await lookup.wait(clock::now() + period);
            name->has_failed = !lookup.is_over();
        }
        const auto answer = lookup.take();
        name->has_failed = !answer || answer->has_error() || (*answer)->empty();
        if (!name->has_failed) name->addresses = **answer;
        name->as_of = began;
        on_lookup_();
        do {
            name->pause.expires_at(began + (wanted_since_ > began ? period_min : period));
            (void)co_await name->pause.async_wait(runtime::tuple_token);
        } while (clock::now() < name->pause.expiry());
    }
}

}  // namespace pgtorii::core
