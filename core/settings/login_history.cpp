#include "core/settings/login_history.hpp"

#include <algorithm>
#include <utility>

namespace pgtorii::core {

login_history::entry login_history::at(int node) const
{
    const std::lock_guard guard{mutex_};
    const auto found = entries_.find(node);
    return found == entries_.end() ? entry{} : found->second;
}

bool login_history::has_changed() const
{
    const std::lock_guard guard{mutex_};
    return has_changed_;
}

void login_history::note_login(int node, login_defaults_ptr found, login_query::method how,
                               clock::time_point began)
{
    const std::lock_guard guard{mutex_};
    auto& known = entries_[node];
    if (began < known.seen_at) return;
    if (found && known.defaults) has_changed_ |= found->version != known.defaults->version;
    const auto last_load = std::max(known.last_load, found ? found->loaded_at : 0);
    known = {std::move(found), how, began, last_load, known.reloaded_at};
}

void login_history::note_reload(int node, clock::time_point now)
{
    const std::lock_guard guard{mutex_};
    entries_[node].reloaded_at = now;
}

bool login_history::begin_check(clock::time_point now)
{
    const std::lock_guard guard{mutex_};
    if (std::exchange(is_checking_, true)) return false;
    check_began_ = now;
    return true;
}

bool login_history::confirm(int node, const login_defaults& answer)
{
    const std::lock_guard guard{mutex_};
    auto& known = entries_[node];
    // Each server process has its own time for a reload.
    const bool has_reloaded = answer.loaded_at > known.last_load;
    if (has_reloaded) known.last_load = answer.loaded_at;
    return !has_reloaded && known.defaults && known.defaults->version == answer.version;
}

void login_history::end_check()
{
    const std::lock_guard guard{mutex_};
    is_checking_ = false;
    checked_at_ = check_began_;
}

clock::time_point login_history::checked_at() const
{
    const std::lock_guard guard{mutex_};
    return checked_at_;
}

}  // namespace pgtorii::core
