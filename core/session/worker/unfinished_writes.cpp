#include "core/session/worker/unfinished_writes.hpp"

#include "core/catalog/catalog_service.hpp"

#include <optional>
#include <utility>

namespace pgtorii::core {

void unfinished_writes::keep(std::unique_ptr<pending_writes> writes, const server_link& link)
{
    causal_.begin_ddl();
    entries_.push_back({std::move(writes), link.home(), link.node(), link.backend_pid});
    count_ = entries_.size();
}

void unfinished_writes::poll()
{
    for (auto each = entries_.begin(); each != entries_.end();) {
        const auto which = each++;
        if (which->is_check_running) continue;
        const int primary = home_.view->primary;
        if (primary >= 0 && primary != which->node) {
            end(which);
            continue;
        }
        which->is_check_running = true;
        catalog_.ask_process(which->of, which->node, which->backend_pid,
                             [this, which](std::optional<bool> runs) {
                                 which->is_check_running = false;
                                 // The check keeps failing if the role or database is gone. Give
                                 // up, unless cached results could stay wrong forever.
                                 constexpr int failure_count_max = 10;
                                 const bool gives_up = !runs && !which->writes &&
                                                       ++which->failure_count == failure_count_max;
                                 if (runs == false || gives_up) end(which);
                             });
    }
}

void unfinished_writes::end(place which)
{
    const auto ticket = causal_.request();
    if (which->writes) which->writes->end(ticket);
    causal_.end_ddl();
    entries_.erase(which);
    count_ = entries_.size();
}

}  // namespace pgtorii::core
