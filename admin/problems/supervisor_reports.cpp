#include "admin/problems/supervisor_reports.hpp"

#include "config/parameters/settings.hpp"
#include "config/text/secret.hpp"
#include "config/text/text.hpp"

#include <algorithm>
#include <utility>

namespace pgtorii::admin::problems {

std::string encode_activity(const supervisor_activity& activity)
{
    constexpr std::size_t text_bytes_max = 240;  // a PCP request has at most 255
    auto text = config::without_passwords(activity.text).substr(0, text_bytes_max);
    std::ranges::replace_if(text, [](char each) { return each >= 0 && each < ' '; }, ' ');
    return std::to_underlying(activity.state) + text;
}

void supervisor_reports::note(int node, std::string_view encoded, clock::time_point now)
{
    if (node < 0 || std::cmp_greater(node, config::backend_index_max) || encoded.empty()) return;
    reports_[node] = {{supervisor_state{encoded.front()}, config::printable(encoded.substr(1))},
                      now};
}

std::vector<problem> supervisor_reports::problems_beside(std::span<const problem> known,
                                                         clock::time_point now) const
{
    std::vector<problem> found;
    for (const auto& [node, each] : reports_) {
        if (now > each.received_at + life || !std::ranges::contains(known, node, &problem::node))
            continue;
        if (each.activity.state == supervisor_state::working) {
            found.push_back(
                {.code = "repair_pending",
                 .node = node,
                 .message = "the supervisor on its host is bringing the server back",
                 .detail = "Activity: " + each.activity.text,
                 .hint = "If this lasts, see journalctl -u pgtorii-rejoin on that host."});
        } else if (each.activity.state == supervisor_state::needs_person) {
            found.push_back(
                {.code = "repair_refused",
                 .level = severity::error,
                 .node = node,
                 .message = "the supervisor on its host cannot bring the server back",
                 .detail = "Cause: " + each.activity.text,
                 .hint = "See journalctl -u pgtorii-rejoin on that host for the remedy."});
        }
    }
    return found;
}

}  // namespace pgtorii::admin::problems
