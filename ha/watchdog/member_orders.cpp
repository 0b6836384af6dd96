#include "ha/watchdog/member_orders.hpp"

#include <algorithm>

namespace pgtorii::ha {

std::uint64_t member_orders::give(member_order what, const std::vector<int>& others)
{
    auto& made = given_[++last_number_];
    made.what = what;
    for (const int each : others) made.refusals[each] = std::nullopt;
    return last_number_;
}

std::vector<std::pair<int, member_orders::order>> member_orders::unanswered() const
{
    std::vector<std::pair<int, order>> found;
    for (const auto& [number, each] : given_) {
        for (const auto& [member, refusal] : each.refusals) {
            if (!refusal) found.emplace_back(member, order{.number = number, .what = each.what});
        }
    }
    return found;
}

void member_orders::on_answer(int member, const order_answer& what)
{
    const auto order = given_.find(what.number);
    if (order == given_.end()) return;
    const auto known = order->second.refusals.find(member);
    if (known != order->second.refusals.end()) known->second = what.refusal;
}

bool member_orders::is_unanswered(std::uint64_t number, int member) const
{
    const auto order = given_.find(number);
    if (order == given_.end()) return false;
    const auto known = order->second.refusals.find(member);
    return known != order->second.refusals.end() && !known->second;
}

std::map<int, std::string> member_orders::refusals(std::uint64_t number) const
{
    std::map<int, std::string> found;
    const auto order = given_.find(number);
    if (order == given_.end()) return found;
    for (const auto& [member, refusal] : order->second.refusals) {
        if (refusal && !refusal->empty()) found[member] = *refusal;
    }
    return found;
}

std::optional<member_orders::order_answer> member_orders::known_answer(int member,
                                                                       const order& what) const
{
    const auto found = std::ranges::find_if(taken_, [&](const taken& each) {
        return each.member == member && each.answer.number == what.number;
    });
    if (found == taken_.end()) return std::nullopt;
    return found->answer;
}

member_orders::order_answer member_orders::obeyed(int member, const order& what,
                                                  std::string refusal)
{
    order_answer answer{.number = what.number, .refusal = std::move(refusal)};
    taken_.push_back({.member = member, .answer = answer});
    if (taken_.size() > taken_count_max) taken_.pop_front();
    return answer;
}

}  // namespace pgtorii::ha
