#include "ha/watchdog/command_tracker.hpp"

#include <algorithm>

namespace pgtorii::ha {

std::uint64_t command_tracker::issue(cluster_command what, const std::vector<int>& others)
{
    auto& command = sent_[++last_number_];
    command.what = what;
    for (const int each : others) command.refusals[each] = std::nullopt;
    return last_number_;
}

std::vector<std::pair<int, command_tracker::order>> command_tracker::unanswered() const
{
    std::vector<std::pair<int, order>> found;
    for (const auto& [number, each] : sent_) {
        for (const auto& [peer_id, refusal] : each.refusals) {
            if (!refusal) found.emplace_back(peer_id, order{.number = number, .what = each.what});
        }
    }
    return found;
}

void command_tracker::on_answer(int peer_id, const order_answer& what)
{
    const auto order = sent_.find(what.number);
    if (order == sent_.end()) return;
    const auto known = order->second.refusals.find(peer_id);
    if (known != order->second.refusals.end()) known->second = what.refusal;
}

bool command_tracker::is_unanswered(std::uint64_t number, int peer_id) const
{
    const auto order = sent_.find(number);
    if (order == sent_.end()) return false;
    const auto known = order->second.refusals.find(peer_id);
    return known != order->second.refusals.end() && !known->second;
}

std::map<int, std::string> command_tracker::refusals(std::uint64_t number) const
{
    std::map<int, std::string> found;
    const auto order = sent_.find(number);
    if (order == sent_.end()) return found;
    for (const auto& [peer_id, refusal] : order->second.refusals) {
        if (refusal && !refusal->empty()) found[peer_id] = *refusal;
    }
    return found;
}

std::optional<command_tracker::order_answer> command_tracker::known_answer(int peer_id,
                                                                           const order& what) const
{
    const auto found = std::ranges::find_if(executed_, [&](const executed_command& each) {
        return each.peer_id == peer_id && each.answer.number == what.number;
    });
    if (found == executed_.end()) return std::nullopt;
    return found->answer;
}

command_tracker::order_answer command_tracker::record_outcome(int peer_id, const order& what,
                                                              std::string refusal)
{
    order_answer answer{.number = what.number, .refusal = std::move(refusal)};
    executed_.push_back({.peer_id = peer_id, .answer = answer});
    if (executed_.size() > executed_count_max) executed_.pop_front();
    return answer;
}

}  // namespace pgtorii::ha
