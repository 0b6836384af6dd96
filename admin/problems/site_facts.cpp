#include "admin/problems/site_facts.hpp"

#include "admin/problems/server_problems.hpp"

#include <algorithm>

namespace pgtorii::admin::problems {

const server_survey& site_facts::survey_of(const ha::server_evidence& server) const
{
    static const server_survey unknown;
    const auto found = surveys.find(server.id());
    return found == surveys.end() ? unknown : found->second;
}

const ha::server_evidence* site_facts::primary() const
{
    if (const auto* const recorded = evidence.find(record.primary);
        recorded && recorded->is_writable())
        return recorded;
    const auto found = std::ranges::find_if(evidence.servers, &ha::server_evidence::is_writable);
    return found == evidence.servers.end() ? nullptr : &*found;
}

std::vector<const ha::server_evidence*> site_facts::responding() const
{
    std::vector<const ha::server_evidence*> found;
    for (const auto& each : evidence.servers) {
        if (each.config.is_configured && each.answers) found.push_back(&each);
    }
    return found;
}

std::vector<const ha::server_evidence*> site_facts::candidates() const
{
    if (!failover().promotes() || !primary()) return {};
    auto found = responding();
    std::erase_if(found, [](const auto* each) { return !is_candidate(*each); });
    return found;
}

}  // namespace pgtorii::admin::problems
