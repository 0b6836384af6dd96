#include "core/prepared/unit_names.hpp"

#include <algorithm>

namespace pgtorii::core {

prepared_ptr unit_names::find(const std::string& name, const prepared_statements& accepted) const
{
    if (!closed_.empty() && closed_.contains(name)) return nullptr;
    const auto& made = made_.get(name);
    return made ? made : accepted.find(name);
}

std::vector<prepared_ptr> unit_names::all(const prepared_statements& accepted) const
{
    std::vector<prepared_ptr> found;
    accepted.for_each_named([&](const prepared_ptr& each) {
        if (!closed_.contains(each->name) && !made_.find(each->name)) found.push_back(each);
    });
    made_.for_each_named([&](const prepared_ptr& each) { found.push_back(each); });
    return found;
}

void unit_names::make(const prepared_ptr& statement)
{
    if (!closed_.empty()) closed_.erase(statement->name);
    made_.set(statement);
}

void unit_names::keep(std::string_view name)
{
    auto& kept = before_.emplace_back();
    kept.name = name;
    kept.made = made_.get(kept.name);
    kept.was_closed = !closed_.empty() && closed_.contains(kept.name);
}

void unit_names::go_back()
{
    for (; !before_.empty(); before_.pop_back()) {
        const auto& each = before_.back();
        if (each.made) {
            made_.set(each.made);
        } else {
            made_.erase(each.name);
        }
        if (each.was_closed) {
            closed_.insert(each.name);
        } else {
            closed_.erase(each.name);
        }
    }
}

void unit_names::clear()
{
    made_.clear();
    if (!closed_.empty()) closed_ = {};
    before_.clear();
}

}  // namespace pgtorii::core
