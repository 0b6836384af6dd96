#pragma once

#include "core/catalog/catalog_generations.hpp"
#include "core/catalog/catalog_lookup.hpp"
#include "core/links/link_pool.hpp"
#include "core/state/session_settings.hpp"
#include "routing/catalog/catalog_facts.hpp"
#include "routing/catalog/catalog_question.hpp"
#include "routing/catalog/relation_cache.hpp"

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <random>
#include <unordered_map>
#include <vector>

namespace pgtorii::core {

/// What the catalogs say, for the sessions of one worker: the cache, and the look-ups under way.
/// Home worker only.
class catalog_service {
public:
    /// `on_answered` is told for which sessions an answer may be there, `on_changed` that a catalog
    /// has been changed by somebody else.
    catalog_service(link_home& home, catalog_generations& generations,
                    std::function<void(std::uint64_t session)> on_answered,
                    std::function<void()> on_changed);

    /// The session that wants to know.
    struct asker {
        const std::shared_ptr<core::pool>& pool;
        session_settings& settings;
        database_catalog& catalog;
        bool may_connect;  ///< False: servers want a password of its user that only the client has.
    };

    /// Whether facts and cached results of the database may be used. Has that renewed in time.
    bool is_confirmed(const asker& who)
    {
        return !who.catalog.is_due(home_.loop.now()) || renew(who);
    }
    /// What the catalog says of the names in this text, as the session's settings make them
    /// resolve. Null: not known (yet). One look into a hash table for a text that was answered
    /// before. Valid until the next call here or to ask().
    const routing::catalog_facts* facts_for(const asker& who, const routing::query_facts_ptr& text)
    {
        if (!who.settings.is_certain()) return nullptr;
        if (!is_confirmed(who) && !routing::is_nameless(*text)) return nullptr;
        const auto& space = who.settings.known_namespace();
        return cache_.find(space ? space : space_of(who), text, home_.loop.now());
    }
    /// Whether the session's namespace is known to have this signature.
    bool has_signature(const asker& who, std::string_view signature)
    {
        return who.settings.is_certain() && space_of(who)->signature == signature;
    }
    /// Has the catalog asked what facts_for() doesn't know. True: event_catalog wakes `session`
    /// (perhaps more than once, perhaps without an answer: then this is to be called again). False:
    /// there will be no answer soon, the statement belongs to the primary.
    bool ask(const asker& who, const routing::query_facts_ptr& text, std::uint64_t session);
    /// For a plain read whose way is clear without the catalog, as in front of a single server.
    /// Known as one, it takes a third less work: what is run often is asked soon, with one call in
    /// some thousands.
    void ask_sometimes(const asker& who, const routing::query_facts_ptr& text);
    /// Has code looked into that runs behind a name in this text: see function_study. facts_for()
    /// tells the outcome to later statements.
    void study(const asker& who, const routing::query_facts_ptr& text);
    /// Whether a process of a server still runs. `told`: nothing: it can't be asked now.
    void ask_process(const std::shared_ptr<pool>& of, int node, std::uint32_t pid,
                     std::function<void(std::optional<bool> runs)> told);
    /// Makes a link and parks it, if there is a turn for that.
    void open_spare(const std::shared_ptr<pool>& of, int node);
    /// The home's settings are new.
    void reconfigure();
    /// The home's view is new.
    void on_view_changed();

    const routing::relation_cache& cache() const { return cache_; }

private:
    struct study_under_way;

    void go_on(const std::shared_ptr<study_under_way>& study);
    const routing::catalog_namespace_ptr& space_of(const asker& who);
    bool renew(const asker& who);
    bool ask_names(const std::shared_ptr<pool>& of, const routing::catalog_namespace_ptr& space,
                   const routing::query_facts_ptr& text, std::uint64_t session);
    /// A question for names that has to wait for the stamp.
    struct deferred {
        std::shared_ptr<pool> of;
        routing::catalog_namespace_ptr space;
        routing::query_facts_ptr text;
        std::uint64_t session;
    };
    std::vector<deferred>* check_stamp(const asker& who);
    void on_checked(database_catalog& catalog);
    int node_to_ask() const;
    void on_told(std::uint64_t id, const routing::catalog_question& question,
                 catalog_lookup::failure outcome);
    void start(std::uint64_t id, catalog_lookup::order what, catalog_lookup::question asked,
               std::function<void(catalog_lookup::failure)> told);

    link_home& home_;
    catalog_generations& generations_;
    std::function<void(std::uint64_t)> on_answered_;
    std::function<void()> on_changed_;
    std::unordered_map<const database_catalog*, std::vector<deferred>> checks_;  // under way
    int known_primary_;
    int open_primary_;  // the same, or -1 while it does not accept connections
    mutable std::minstd_rand random_;
    routing::relation_cache cache_;
    /// Of the last session that had set nothing.
    struct recent_space {
        std::string pool_key;
        routing::catalog_namespace_ptr space;
    };
    recent_space last_plain_;
    recent_space last_set_;
    std::unordered_map<std::uint64_t, std::unique_ptr<catalog_lookup>> look_ups_;
    unsigned unasked_count_ = 0;
    std::uint64_t last_other_ = std::uint64_t{1} << 63;  // apart from the cache's numbers
};

}  // namespace pgtorii::core
