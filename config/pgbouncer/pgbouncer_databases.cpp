#include "config/pgbouncer/pgbouncer_databases.hpp"

#include "config/text/text.hpp"
#include "core/base/ascii.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <utility>

namespace pgtorii::config {
namespace {

/// Collects the servers of a cluster by following the entries that share a server or a database
/// name.
class cluster_search {
public:
    explicit cluster_search(std::span<const pgbouncer_database> all) : all_(all)
    {
        for (const auto& each : all) {
            for (const auto& server : each.servers) by_server_[server.key()].push_back(&each);
            if (!each.is_fallback()) by_name_[each.server_dbname()].push_back(&each);
        }
    }

    void add(const pgbouncer_database& database)
    {
        for (const auto& each : database.servers) {
            if (keys_.insert(each.key()).second) cluster_.servers.push_back(each);
        }
    }

    void add_with_related_entries(const pgbouncer_database& first)
    {
        std::vector<const pgbouncer_database*> queue{&first};
        std::set<const pgbouncer_database*> known{&first};
        const auto enqueue = [&](const std::vector<const pgbouncer_database*>& more) {
            for (const auto* const each : more) {
                if (known.insert(each).second) queue.push_back(each);
            }
        };
        for (std::size_t at = 0; at < queue.size(); ++at) {
            const auto* const current = queue[at];
            const auto count = cluster_.servers.size();
            add(*current);
            if (at > 0 && count > 0 && cluster_.servers.size() > count &&
                cluster_.joined_by_name == nullptr)
                cluster_.joined_by_name = current;
            for (const auto& server : current->servers) enqueue(take(by_server_, server.key()));
            if (!current->is_fallback()) enqueue(take(by_name_, current->server_dbname()));
        }
    }

    pgbouncer_cluster finish()
    {
        for (const auto& each : all_) {
            const bool is_here = std::ranges::any_of(
                each.servers, [&](const server_address& one) { return keys_.contains(one.key()); });
            (is_here ? cluster_.databases : cluster_.others).push_back(&each);
        }
        return std::move(cluster_);
    }

private:
    /// Returns and clears a list, so that it is visited once: thousands of lines may share a
    /// server.
    template <class Lists, class Key>
    static std::vector<const pgbouncer_database*> take(Lists& lists, const Key& key)
    {
        const auto found = lists.find(key);
        if (found == lists.end()) return {};
        return std::exchange(found->second, {});
    }

    std::span<const pgbouncer_database> all_;
    std::map<std::string, std::vector<const pgbouncer_database*>> by_server_;
    std::map<std::string_view, std::vector<const pgbouncer_database*>> by_name_;
    std::set<std::string> keys_;
    pgbouncer_cluster cluster_;
};

}  // namespace

std::string server_address::key() const
{
    const bool is_here =
        host.starts_with('/') || host == "localhost" || host == "127.0.0.1" || host == "::1";
    return fmt::format("{} {}", is_here ? "" : lower_case(host), port);
}

std::string server_address::text() const
{
    return fmt::format("{}:{}", printable(host), printable(port));
}

std::string_view pgbouncer_database::option(std::string_view name) const
{
    const auto found = options.find(name);
    return found == options.end() ? std::string_view{} : found->second;
}

std::string_view pgbouncer_database::server_dbname() const
{
    const auto given = option("dbname");
    return given.empty() ? std::string_view{entry->name} : given;
}

pgbouncer_database database_of(const ini_entry& entry, std::vector<connection_option> options,
                               const std::string& sockets)
{
    pgbouncer_database database;
    database.entry = &entry;
    for (auto& each : options) database.options[each.name] = std::move(each.value);
    const std::string port{database.option("port").empty() ? "5432" : database.option("port")};
    for (const auto host : split_list(database.option("host"), ','))
        database.servers.push_back({std::string{host}, port});
    if (database.servers.empty()) database.servers.push_back({sockets, port});
    return database;
}

pgbouncer_cluster choose_cluster(std::span<const pgbouncer_database> all,
                                 std::span<const std::string> wanted)
{
    cluster_search search(all);
    if (wanted.empty()) {
        if (!all.empty()) search.add_with_related_entries(all.front());
        return search.finish();
    }
    for (const auto& each : all) {
        if (std::ranges::contains(wanted, each.name())) search.add(each);
    }
    return search.finish();
}

}  // namespace pgtorii::config
