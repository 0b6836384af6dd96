#pragma once

#include "core/catalog/database_catalog.hpp"

#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>

namespace pgtorii::core {

/// The catalogs of all databases that a client has logged in to. Any thread.
class catalog_generations {
public:
    /// It lives as long as this object does.
    const std::shared_ptr<database_catalog>& of(std::string_view database)
    {
        const std::lock_guard guard{mutex_};
        auto& found = catalogs_[std::string{database}];
        if (!found) found = std::make_shared<database_catalog>();
        return found;
    }

    void doubt_all()
    {
        const std::lock_guard guard{mutex_};
        snapshot_ = {};
        for (const auto& [database, catalog] : catalogs_) catalog->doubt();
    }

    /// Other servers or databases have taken the place of the ones that were read.
    void replace_all()
    {
        const std::lock_guard guard{mutex_};
        snapshot_ = {};
        load_times_.clear();
        for (const auto& [database, catalog] : catalogs_) {
            catalog->changed(routing::ddl_scope::database, routing::all_names);
            catalog->doubt();
        }
    }

    /// Roles may have changed, which all databases share.
    void reread_roles()
    {
        const std::lock_guard guard{mutex_};
        for (const auto& [database, catalog] : catalogs_) catalog->reread_roles();
    }

    /// The value of queries/snapshot.sql, which is the same in all databases.
    struct snapshot {
        std::string value;
        clock::time_point asked_at = clock::time_point::min();
    };
    snapshot last_snapshot()
    {
        const std::lock_guard guard{mutex_};
        return snapshot_;
    }
    void note_snapshot(snapshot taken)
    {
        const std::lock_guard guard{mutex_};
        snapshot_ = std::move(taken);
    }

    /// Takes the value of queries/load_time.sql.
    void note_load_time(int node, std::string_view time)
    {
        const std::lock_guard guard{mutex_};
        auto& last = load_times_[node];
        if (time <= last) return;
        if (!last.empty()) ++reload_count_;
        last = time;
    }
    /// Grows when a server has read its configuration files again.
    std::uint64_t reload_count()
    {
        const std::lock_guard guard{mutex_};
        return reload_count_;
    }

private:
    std::mutex mutex_;
    snapshot snapshot_;
    std::unordered_map<int, std::string> load_times_;  // by node
    std::uint64_t reload_count_ = 0;
    std::unordered_map<std::string, std::shared_ptr<database_catalog>> catalogs_;
};

}  // namespace pgtorii::core
