#include "core/prepared/request_names.hpp"

#include <algorithm>

namespace pgtorii::core {

prepared_ptr request_names::find(const std::string& name, const prepared_statements& accepted) const
{
    if (!closed_.empty() && closed_.contains(name)) return nullptr;
    const auto& made = prepared_.get(name);
    return made ? made : accepted.find(name);
}

std::vector<prepared_ptr> request_names::all(const prepared_statements& accepted) const
{
    std::vector<prepared_ptr> found;
    accepted.for_each_named([&](const prepared_ptr& each) {
        if (!closed_.contains(each->name) && !prepared_.find(each->name)) found.push_back(each);
    });
    prepared_.for_each_named([&](const prepared_ptr& each) { found.push_back(each); });
    return found;
}

void request_names::make(const prepared_ptr& statement)
{
    if (!closed_.empty()) closed_.erase(statement->name);
    prepared_.set(statement);
}

void request_names::keep(std::string_view name)
{
    auto& kept = undo_log_.emplace_back();
    kept.name = name;
    kept.made = prepared_.get(kept.name);
    kept.was_closed = !closed_.empty() && closed_.contains(kept.name);
}

void request_names::rewind()
{
    for (; !undo_log_.empty(); undo_log_.pop_back()) {
        const auto& each = undo_log_.back();
        if (each.made) {
            prepared_.set(each.made);
        } else {
            prepared_.erase(each.name);
        }
        if (each.was_closed) {
            closed_.insert(each.name);
        } else {
            closed_.erase(each.name);
        }
    }
}

void request_names::clear()
{
    prepared_.clear();
    if (!closed_.empty()) closed_ = {};
    undo_log_.clear();
}

}  // namespace pgtorii::core
