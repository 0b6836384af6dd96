#pragma once

#include "core/catalog/catalog_generations.hpp"
#include "core/catalog/catalog_reader.hpp"
#include "core/settings/session_settings.hpp"
#include "routing/catalog/facts_memo.hpp"

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <unordered_map>

namespace pgtorii::core {

/// Gives the sessions of one worker their catalog facts, and runs the internal queries that belong
/// to no session. Home worker only.
class catalog_service {
public:
    /// `on_answered` gets the sessions whose lookups have ended.
    catalog_service(link_home& home, catalog_generations& generations, catalog_observers observers,
                    std::function<void(std::uint64_t session)> on_answered);

    /// The session that needs facts.
    struct asker {
        const std::shared_ptr<core::pool>& pool;
        session_settings& settings;
        database_catalog& catalog;
        bool may_connect;  ///< False: servers want a password of its user that only the client has.
        routing::revision begun;  ///< When its request began.
    };

    /// Returns true if facts and cached results of the database may be used. Starts a check in
    /// time.
    bool is_confirmed(const asker& who)
    {
        return !who.catalog.is_due(home_.loop.now()) || renew(who);
    }
    /// Returns the facts of the names in a text, or null if they need a lookup. The pointer is
    /// valid until the next call.
    const routing::catalog_facts* facts_for(const asker& who, const routing::query_facts_ptr& text)
    {
        if (!who.settings.is_certain()) return nullptr;
        if (!is_confirmed(who)) return routing::has_no_catalog_names(*text) ? &no_names_ : nullptr;
        const auto floor = who.catalog.min_revision_for(who.begun);
        const auto* const known =
            memo_.find(who.settings.known_namespace().get(), text.get(), floor);
        return known ? known : resolve(who, text, floor);
    }
    /// Returns true if the session's namespace is known to have this signature.
    bool has_signature(const asker& who, std::string_view signature)
    {
        return who.settings.is_certain() &&
               space_of(who)->signature == std::hash<std::string_view>{}(signature);
    }
    /// Requests what facts_for() lacks, or a catalog check if `text` is null. Returns true if
    /// `session` will be woken, which it also is after a failure.
    bool ask(const asker& who, const routing::query_facts_ptr& text, std::uint64_t session);
    /// Finds out whether a server process still runs. `told` gets nullopt after a failure.
    void ask_process(const std::shared_ptr<pool>& of, int node, std::uint32_t pid,
                     std::function<void(std::optional<bool> runs)> told);
    /// Starts check_pool_defaults(), unless it is under way. Returns false without a primary.
    bool check_defaults(const std::shared_ptr<pool>& of);
    /// Opens a connection for a pool, if there is a slot for it.
    void open_spare(const std::shared_ptr<pool>& of, int node);
    void on_view_changed();
    bool is_busy() const { return !jobs_.empty(); }

private:
    struct job {
        explicit job(link_home& home) : connection(home) {}
        internal_connection connection;
        runtime::task<> root;
    };
    using job_function = std::function<runtime::task<>(internal_connection&)>;

    const routing::catalog_namespace_ptr& space_of(const asker& who);
    const routing::catalog_facts* resolve(const asker& who, const routing::query_facts_ptr& text,
                                          routing::revision floor);
    bool renew(const asker& who);
    bool submit(database_catalog& catalog, lookup_request request);
    void start(job_function work);
    runtime::task<> run(std::uint64_t id, job_function work);
    runtime::task<> read_catalog(internal_connection& connection, std::string database);
    runtime::task<> check_soon(internal_connection& timer, database_catalog& catalog,
                               lookup_request request, bool is_shared);

    link_home& home_;
    catalog_generations& generations_;
    catalog_observers observers_;
    std::function<void(std::uint64_t)> on_answered_;
    int known_primary_;
    int open_primary_;  // the same, or -1 while it does not accept connections
    routing::facts_memo memo_;
    const routing::catalog_facts no_names_{
        .tables = {}, .read_keys = routing::table_keys{}, .names = 0};
    /// By the pool's key and the session's statements.
    std::unordered_map<std::string, routing::catalog_namespace_ptr> spaces_;
    std::size_t space_bytes_ = 0;  // added since unused ones were last dropped
    std::string space_key_;        // a buffer
    std::uint64_t last_job_ = 0;
    std::unordered_map<std::uint64_t, job> jobs_;
};

}  // namespace pgtorii::core
