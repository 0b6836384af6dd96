#pragma once

#include "core/prepared/prepared_statements.hpp"
#include "core/settings/custom_names.hpp"
#include "core/settings/session_settings.hpp"

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

namespace pgtorii::core {

/// The state of a session that can be replayed on any server connection.
struct replayable_state {
    session_settings settings;
    core::custom_names custom_names;  ///< The custom settings that it has defined on any server.
    prepared_statements prepared;

    /// Records a statement that has succeeded, if routing::has_session_effects() holds for it.
    void completed(const routing::statement_facts& facts, std::string_view text,
                   const settings_by_name_ptr& read_under)
    {
        settings.completed(facts, text, true, read_under);
    }
    /// Adds what may change the result of a query to its key in the query cache.
    template <class Key>
    void add_to(Key& key)
    {
        if (const auto& current = settings.link_settings()) {
            for (const auto& each : *current) key.add(each.sql);
        }
    }
};

/// A connection's default_transaction_isolation.
enum class connection_isolation : std::uint8_t {
    unknown,
    read_committed,
    repeatable_read,
    serializable
};

/// What one server connection has of a replayable_state, from this session or from earlier ones.
struct replayed_state {
    /// The settings are those of `settings`, whichever session has replayed them.
    static constexpr std::uint64_t unknown_version = ~std::uint64_t{0};

    std::uint64_t settings_version = 0;  ///< The version of the session's settings that it has.
    session_settings::link_settings_ptr settings;
    std::size_t transaction_settings = 0;  ///< The number of the transaction's SETs that it has.
    connection_isolation isolation = connection_isolation::unknown;

    core::custom_names custom_names;       ///< The server knows these until the connection ends.
    core::custom_names names_before;       ///< The same before the current request.
    core::custom_names unconfirmed_names;  ///< The session may have defined these.

    std::unordered_map<std::string, placed_statement> statements;  ///< By their names here.
    std::vector<std::string> names_to_close;  ///< The session may have dropped these.

    /// Returns the SQL that gives the connection what it lacks of the session's definitions: state
    /// that no rollback or reset removes. Returns an empty string if it lacks none.
    std::string missing_definitions(const replayable_state& session) const
    {
        if (custom_names == session.custom_names) return {};
        return custom_names.statement_for(session.custom_names);
    }
    /// Records that this SQL has run.
    void note_defined(const replayable_state& session)
    {
        custom_names.add_known(session.custom_names);
    }

    bool has_defaults() const
    {
        return settings_version == 0 && !settings &&
               std::ranges::all_of(statements, [](const auto& each) {
                   return each.second.id == catalog_statement;
               });
    }
    /// Forgets what DISCARD ALL removes besides the settings.
    void forget_discarded() { statements.clear(); }
    /// Records that the connection has been reset for the next session.
    void return_to_defaults()
    {
        if (settings_version != 0) isolation = connection_isolation::unknown;
        settings_version = 0;
        settings.reset();
        names_to_close.clear();
        forget_discarded();
    }
    /// Forgets what refers to the session that releases the connection.
    void leave_session()
    {
        names_to_close.clear();
        settings_version = unknown_version;
        transaction_settings = 0;
    }
};

}  // namespace pgtorii::core
