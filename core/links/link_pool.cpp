#include "core/links/link_pool.hpp"

#include "core/base/always_assert.hpp"
#include "protocol/startup.hpp"

#include <algorithm>
#include <functional>
#include <poll.h>

namespace pgtorii::core {

namespace {

/// Servers replace or escape other characters, and cut longer names.
bool is_kept_by_servers(std::string_view application_name)
{
    constexpr std::size_t length_max = 63;  // NAMEDATALEN - 1
    return application_name.size() <= length_max &&
           std::ranges::all_of(application_name,
                               [](char each) { return each >= ' ' && each <= '~'; });
}

void mark_retired(pool& of)
{
    of.welcome.reset();
    of.login.retire();
    of.lets_in = false;
}

std::string who_and_where(const pool& of)
{
    return of.user + '\0' + of.database;
}

/// Stands for the reported parameters that ALTER ROLE and ALTER DATABASE can change.
std::size_t hash_of_reported(const server_connection& link)
{
    std::string text;
    for (const auto& [name, value] : link.parameters) {
        if (name == "application_name" || name == "in_hot_standby" || name == "server_version")
            continue;
        text.append(name).append(1, '\0').append(value).append(1, '\0');
    }
    return std::hash<std::string>{}(text);
}

}  // namespace

link_pool::link_pool(slot_limits limits, recall_function recall)
    : link_pool(std::make_shared<shared_budget>(std::move(limits)), std::move(recall))
{
}

link_pool::link_pool(std::shared_ptr<shared_budget> budget, recall_function recall)
    : shared_(std::move(budget)),
      budget_(shared_->budget_),
      mutex_(shared_->mutex_),
      recall_(std::move(recall))
{
}

link_pool::~link_pool()
{
    drop_parked({});
    always_assert(
        std::ranges::all_of(link_counts_, [](const auto& each) { return each.second == 0; }));
    const std::lock_guard guard{mutex_};
    std::erase(shared_->members_, this);
}

bool link_pool::has_pools() const
{
    const std::lock_guard guard{mutex_};
    return !pools_.empty();
}

std::shared_ptr<pool> link_pool::find(std::string_view packet, std::string_view user,
                                      std::string_view database, const credential_ptr& proven,
                                      std::string_view alias, std::uint32_t edition)
{
    const auto application = protocol::startup_value(packet, "application_name");
    const bool shares_names = application && is_kept_by_servers(*application);
    auto name = shares_names ? protocol::with_startup_value(packet, "application_name", {})
                             : std::string{packet};
    if (!alias.empty()) name.append(alias).append(1, '\0');
    if (proven) name += proven->pool_key();
    if (edition != 0) name.insert(0, std::to_string(edition));  // a packet begins with a zero byte
    const std::lock_guard guard{mutex_};
    if (!std::exchange(is_member_, true)) shared_->members_.push_back(this);
    auto& found = pools_[name];
    if (!found) {
        found = std::make_shared<pool>();
        found->family = std::make_shared<pool_family>();
        found->family->name = std::move(name);
        found->key = packet;
        found->credential = proven;
        found->user = user;
        found->database = database;
        found->name = budget_.limits().of_definitions && !alias.empty() ? alias : database;
        found->edition = edition;
        found->application_name = application.value_or(std::string_view{});
        found->shares_names = shares_names;
        found->reserves_for_currval = number_keepers_.contains(who_and_where(*found));
        found->family->accounts = budget_.add_pool(found->user, found->name, this);
    }
    auto current = current_sibling(found);
    current->was_entered = true;
    return current;
}

std::unique_ptr<server_connection> link_pool::take(pool& from, int node, const custom_names* known,
                                                   bool* has_passed_over)
{
    for (;;) {
        std::unique_ptr<server_connection> link;
        {
            const std::lock_guard guard{mutex_};
            const auto found = from.parked.find(node);
            if (found == from.parked.end()) return nullptr;
            // The newest: its server process is the warmest, and the oldest may expire.
            auto& parked = found->second;
            const auto newest = std::find_if(parked.rbegin(), parked.rend(), [known](auto& each) {
                return !known || each->custom_names.is_subset_of(*known);
            });
            if (has_passed_over) *has_passed_over = newest != parked.rbegin();
            if (newest == parked.rend()) return nullptr;
            link = std::move(*newest);
            parked.erase(std::next(newest).base());
        }
        if (link->transport.is_silent()) return link;
    }
}

bool link_pool::has_parked(const pool& of, int node) const
{
    const std::lock_guard guard{mutex_};
    const auto found = of.parked.find(node);
    return found != of.parked.end() && !found->second.empty();
}

std::size_t link_pool::link_count(const pool& of, int node) const
{
    const std::lock_guard guard{mutex_};
    const auto found = of.link_counts.find(node);
    return found == of.link_counts.end() ? 0 : found->second;
}

/// The caller holds the mutex, and destroys `dropped` without it.
void link_pool::renew_pool(pool& of, connection_list& dropped)
{
    of.generation_min = generation_.fetch_add(1, std::memory_order_relaxed) + 1;
    for (auto& [node, links] : of.parked) std::ranges::move(links, std::back_inserter(dropped));
    of.parked.clear();
}

bool link_pool::note_login(server_connection& link, bool is_primary)
{
    auto& home = *link.owning_pool();
    const auto reported = hash_of_reported(link);
    connection_list dropped;
    const std::lock_guard guard{mutex_};
    if (!link.residue.has(residue::login_trigger)) {
        auto& known = home.reported.try_emplace(link.node(), reported).first->second;
        if (std::exchange(known, reported) != reported) {
            // A link that was outdated during its login stays so.
            const bool is_current = !is_outdated(link);
            renew_pool(home, dropped);
            home.welcome.reset();
            if (is_current) link.generation = home.generation_min;
            // The other servers follow: that is the same change.
            home.reported = {{link.node(), reported}};
        }
        // A standby may not have replayed the trigger yet.
        if (is_primary) home.has_login_trigger = false;
        if (home.has_login_trigger) link.generation = 0;
        return false;
    }
    link.generation = 0;
    home.cache_version = 0;
    if (std::exchange(home.has_login_trigger, true)) return false;
    renew_pool(home, dropped);
    home.welcome.reset();
    return true;
}

void link_pool::set_welcome(pool& of, std::shared_ptr<const core::welcome> what)
{
    const std::lock_guard guard{mutex_};
    if (of.family) of.family->last_welcome = what;
    if (!of.has_login_trigger && !of.is_superseded()) of.welcome = std::move(what);
    of.login.accept();
    of.lets_in = true;
}

void link_pool::forget_welcomes()
{
    const std::lock_guard guard{mutex_};
    roles_altered_at_ = clock::now();
    for (auto& [key, each] : pools_) each->welcome.reset();
}

std::shared_ptr<const core::welcome> link_pool::last_welcome_of(const pool& of) const
{
    const std::lock_guard guard{mutex_};
    return of.family->last_welcome;
}

void link_pool::forget_servers()
{
    const std::lock_guard guard{mutex_};
    for (auto& [key, each] : pools_) {
        each->welcome.reset();
        each->lets_in = false;
    }
    demands_.clear();
    passwords_.clear();
}

std::shared_ptr<const core::welcome> link_pool::welcome_of(const pool& of,
                                                           clock::time_point since) const
{
    const std::lock_guard guard{mutex_};
    const bool is_old = of.welcome && of.welcome->told_at < since;
    return is_old ? nullptr : of.welcome;
}

void link_pool::set_demand(const pool& of, challenge asked, clock::time_point now)
{
    const std::lock_guard guard{mutex_};
    if (demands_.size() >= demand_count_max) demands_.clear();
    demands_.insert_or_assign(who_and_where(of), told_demand{asked, now});
}

std::optional<challenge> link_pool::demand_of(const pool& of, clock::time_point now) const
{
    const std::lock_guard guard{mutex_};
    const auto told = demands_.find(who_and_where(of));
    const bool is_fresh = told != demands_.end() && told->second.at + demand_life >= now;
    return is_fresh ? std::optional{told->second.asked} : std::nullopt;
}

bool link_pool::keep_numbers(const pool& of)
{
    const std::lock_guard guard{mutex_};
    if (!number_keepers_.insert(who_and_where(of)).second) return false;
    for (auto& [name, each] : pools_) {
        if (each->user == of.user && each->database == of.database)
            each->reserves_for_currval = true;
    }
    return true;
}

void link_pool::retire(pool& of)
{
    const std::lock_guard guard{mutex_};
    mark_retired(of);
}

void link_pool::retire(const core::credential& gone, std::string_view user)
{
    const std::lock_guard guard{mutex_};
    for (auto& [name, each] : pools_) {
        if (each->user == user && each->credential &&
            each->credential->pool_key() == gone.pool_key())
            mark_retired(*each);
    }
}

void link_pool::note_password(const server_connection& link, const credential_ptr& accepted)
{
    const auto& of = *link.owning_pool();
    const std::lock_guard guard{mutex_};
    auto& known = passwords_[of.user];
    if (link.connected_at < known.at) return;
    const bool is_new = known.secret && known.secret->fingerprint() != accepted->fingerprint();
    known = {accepted, of.role_oid, link.connected_at};
    if (!is_new) return;
    for (auto& [name, each] : pools_) {
        if (each->user == of.user) each->cannot_grow_ = false;
    }
}

credential_ptr link_pool::newest_password(const pool& of) const
{
    const std::lock_guard guard{mutex_};
    const auto known = passwords_.find(of.user);
    const bool is_same_role =
        known != passwords_.end() && of.role_oid != 0 && known->second.role == of.role_oid;
    return is_same_role ? known->second.secret : nullptr;
}

bool link_pool::is_in_service(const std::weak_ptr<pool>& which, clock::time_point since) const
{
    const auto of = which.lock();
    const std::lock_guard guard{mutex_};
    // Besides sessions, the map, `of` and the links hold it.
    return of && (static_cast<std::size_t>(of.use_count()) > 2 + of->link_count ||
                  (of->welcome && of->welcome->told_at >= since));
}

void link_pool::expire(clock::time_point now, std::chrono::seconds life_time,
                       std::size_t kept_count, std::chrono::seconds age_limit)
{
    const auto is_old = [&](const server_connection& link) {
        // By its own number, so that links of one moment go one after the other.
        constexpr unsigned steps = 100;
        const auto less = life_time * (link.backend_pid % steps) / (10 * steps);
        return life_time.count() > 0 && link.returned_at + life_time - less <= now;
    };
    connection_list expired;  // declared before the guard, so destroyed after it
    const auto take_old = [&](std::deque<std::unique_ptr<server_connection>>& links,
                              std::size_t kept) {
        for (auto link = links.begin(); link != links.end();) {
            if (!(links.size() > kept && is_old(**link)) && !(*link)->is_too_old(age_limit, now)) {
                ++link;
                continue;
            }
            expired.push_back(std::move(*link));
            link = links.erase(link);
        }
    };
    const std::lock_guard guard{mutex_};
    for (auto each = pools_.begin(); each != pools_.end();) {
        auto& present = *each->second;
        // Besides the map and links, sessions hold it.
        const bool is_held =
            static_cast<std::size_t>(each->second.use_count()) > 1 + present.link_count;
        if (std::exchange(present.was_entered, false) || is_held) present.last_used = now;
        present.is_in_use = now - present.last_used < unused_pool_life;
        const auto kept_here = present.is_in_use && !present.is_superseded() ? kept_count : 0;
        for (auto& [node, links] : present.parked) take_old(links, kept_here);
        if ((present.is_superseded() || present.login.is_retired()) && !is_held)
            renew_pool(present, expired);
        const bool holds_family =
            each->first == present.family->name &&
            (present.family.use_count() > 1 || has_recent_defaults(*present.family, now));
        const bool is_unused = present.link_count == 0 && each->second.use_count() == 1 &&
                               (kept_here == 0 || !present.lets_in) && !holds_family;
        each = is_unused ? pools_.erase(each) : std::next(each);
    }
    std::set<std::string_view> users;
    for (const auto& [name, each] : pools_) users.insert(each->user);
    std::erase_if(passwords_, [&users](const auto& each) { return !users.contains(each.first); });
    // The members of a budget are swept at the same time, and one does this for all.
    if (std::exchange(shared_->expired_at_, now) != now || shared_->members_.size() == 1) {
        budget_.expire_spares(now);
        budget_.forget_unused_pools();
    }
    evict_surplus(expired);
    std::erase_if(demands_, [now](const auto& each) { return each.second.at + demand_life < now; });
}

void link_pool::drop_ended()
{
    std::vector<pollfd> sockets;
    std::vector<const server_connection*> owners;
    {
        const std::lock_guard guard{mutex_};
        for (const auto& [name, each] : pools_) {
            for (const auto& [node, links] : each->parked) {
                for (const auto& link : links) {
                    sockets.push_back({.fd = link->transport.fd(), .events = POLLIN, .revents = 0});
                    owners.push_back(link.get());
                }
            }
        }
    }
    // Without the mutex, for there may be thousands. Some may have been taken or closed by now, so
    // what this finds is looked at again.
    if (sockets.empty() || ::poll(sockets.data(), sockets.size(), 0) <= 0) return;
    std::vector<const server_connection*> suspects;
    for (std::size_t i = 0; i < sockets.size(); ++i) {
        if (sockets[i].revents != 0) suspects.push_back(owners[i]);
    }
    std::ranges::sort(suspects, std::less<>{});
    connection_list ended;  // declared before the guard, so destroyed after it
    const std::lock_guard guard{mutex_};
    for (auto& [name, each] : pools_) {
        for (auto& [node, links] : each->parked) {
            for (auto& link : links) {
                const bool is_suspect =
                    std::ranges::binary_search(suspects, link.get(), std::less<>{});
                if (is_suspect && !link->transport.is_silent()) ended.push_back(std::move(link));
            }
            std::erase(links, nullptr);
        }
    }
}

std::vector<link_pool::missing_link> link_pool::missing_links(std::size_t kept_count)
{
    std::vector<missing_link> missing;
    if (kept_count == 0) return missing;
    const std::lock_guard guard{mutex_};
    for (const auto& [key, each] : pools_) {
        auto& accounts = *each->family->accounts;
        const bool is_wanted = each->lets_in && each->is_in_use && !each->is_superseded() &&
                               !pool_budget::exhausted_limit(accounts.primary());
        if (!is_wanted || each->has_login_trigger || is_template_database(each->database)) continue;
        for (const auto& [node, own_count] : each->link_counts) {
            for (auto count = own_count; count < kept_count; ++count) {
                if (pool_budget::would_exceed(*accounts.find(node), 1) ||
                    !budget_.add_connection(accounts, node))
                    break;
                missing.push_back({each, node});
            }
        }
    }
    // They were counted only so that all of them together fit the limits.
    for (const auto& [of, node] : missing)
        pool_budget::remove_connection(*of->family->accounts->find(node));
    return missing;
}

void link_pool::note_refused(pool& of)
{
    const std::lock_guard guard{mutex_};
    of.lets_in = false;
}

void link_pool::drop_node(int node)
{
    connection_list dropped;
    const std::lock_guard guard{mutex_};
    for (auto& [key, each] : pools_) {
        const auto found = each->parked.find(node);
        if (found == each->parked.end()) continue;
        std::ranges::move(found->second, std::back_inserter(dropped));
        found->second.clear();
    }
}

void link_pool::leave_database(std::string_view database, clock::time_point now)
{
    connection_list dropped;
    const std::lock_guard guard{mutex_};
    for (auto& [key, each] : pools_) {
        if (each->database != database) continue;
        for (auto& [node, links] : each->parked)
            std::ranges::move(links, std::back_inserter(dropped));
        each->parked.clear();
        each->left_until = now + leave_time;
        each->welcome = nullptr;
        each->lets_in = false;
    }
}

void link_pool::drop_parked(std::string_view name)
{
    connection_list dropped;
    const std::lock_guard guard{mutex_};
    for (auto& [key, each] : pools_) {
        if (!name.empty() && each->name != name) continue;
        for (auto& [node, links] : each->parked)
            std::ranges::move(links, std::back_inserter(dropped));
        each->parked.clear();
    }
}

void link_pool::renew(std::string_view name)
{
    connection_list dropped;
    const std::lock_guard guard{mutex_};
    for (auto& [key, each] : pools_) {
        if (!name.empty() && each->name != name) continue;
        renew_pool(*each, dropped);
        each->generation_requested = each->generation_min.load();
    }
}

std::size_t link_pool::turn_count() const
{
    const std::lock_guard guard{mutex_};
    return budget_.slot_count();
}

std::size_t link_pool::waiting_count() const
{
    const std::lock_guard guard{mutex_};
    return budget_.waiting_count(false);
}

std::size_t link_pool::link_count(int node) const
{
    const std::lock_guard guard{mutex_};
    const auto found = link_counts_.find(node);
    return found == link_counts_.end() ? 0 : found->second;
}

std::size_t link_pool::parked_count() const
{
    const std::lock_guard guard{mutex_};
    std::size_t count = 0;
    for (const auto& [key, each] : pools_) {
        for (const auto& [node, links] : each->parked) count += links.size();
    }
    return count;
}

std::vector<parked_link_facts> link_pool::parked_links() const
{
    std::vector<parked_link_facts> found;
    const std::lock_guard guard{mutex_};
    const bool is_defined = budget_.limits().of_definitions != nullptr;
    for (const auto& [key, each] : pools_) {
        for (const auto& [node, links] : each->parked) {
            for (const auto& link : links) {
                found.push_back({each->user, each->name, link->facts(), is_defined});
            }
        }
    }
    return found;
}

std::size_t link_pool::link_count_of(std::string_view name) const
{
    const std::lock_guard guard{mutex_};
    std::size_t count = 0;
    for (const auto& [key, each] : pools_) {
        if (name.empty() || each->name == name) count += each->link_count;
    }
    return count;
}

link_counts link_pool::count_links() const
{
    const std::lock_guard guard{mutex_};
    return {.open = {link_counts_.begin(), link_counts_.end()},
            .open_max = budget_.limits().count_max,
            .waiting_sessions = budget_.waiting_count(false) + budget_.waiting_count(true),
            .failed_checkouts = failed_checkout_count_};
}

}  // namespace pgtorii::core
