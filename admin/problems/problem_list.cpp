#include "admin/problems/problem_list.hpp"

#include <algorithm>
#include <utility>

namespace pgtorii::admin::problems {

problem_list::changes problem_list::update(std::vector<problem> found, ha::moment when)
{
    changes changed;
    const auto known = std::exchange(entries_, {});
    auto before = std::exchange(current_, {});
    for (auto& each : found) {
        const auto [at, is_first] = entries_.try_emplace(key_of(each), entry{when});
        if (!is_first) continue;
        auto& state = at->second;
        if (const auto old = known.find(at->first); old != known.end()) state = old->second;
        if (!state.is_listed && when.now < state.first_found.now + each.grace) continue;
        each.since = state.first_found.wall;
        if (!std::exchange(state.is_listed, true)) changed.appeared.push_back(each);
        current_.push_back(std::move(each));
    }
    for (auto& each : before) {
        if (!entries_.contains(key_of(each))) changed.resolved.push_back(std::move(each));
    }
    std::ranges::sort(current_, {}, [](const problem& each) {
        return std::tuple{each.level != severity::error, each.node, each.code,
                          std::string_view{each.subject}};
    });
    return changed;
}

}  // namespace pgtorii::admin::problems
