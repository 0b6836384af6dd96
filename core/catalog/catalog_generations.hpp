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

private:
    std::mutex mutex_;
    snapshot snapshot_;
    std::unordered_map<std::string, std::shared_ptr<database_catalog>> catalogs_;
};

}  // namespace pgtorii::core
