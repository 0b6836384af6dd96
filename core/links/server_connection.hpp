#pragma once

#include "core/base/clock.hpp"
#include "core/base/session_key.hpp"
#include "core/commit/commit_rule.hpp"
#include "core/links/catalog_change_counter.hpp"
#include "core/links/catalog_counters.hpp"
#include "core/links/connection_residue.hpp"
#include "core/links/message_run.hpp"
#include "core/links/pending_output.hpp"
#include "core/links/pool_slot.hpp"
#include "core/links/replayed_state.hpp"
#include "core/links/reply_input.hpp"
#include "core/prepared/plan_age.hpp"
#include "core/runtime/net/transport.hpp"
#include "core/settings/listed_settings.hpp"
#include "core/statistics/census.hpp"
#include "ha/view/cluster_view.hpp"
#include "protocol/reply_ledger.hpp"

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

namespace pgtorii::core {

class link_pool;
struct pool;

/// One connection to a server, with the record of what it has: its state there, what it owes, what
/// was prepared on it. Belongs to one session (on that session's worker), or, parked, to the pool.
/// Its place in the budget of its node goes back when it is destroyed.
class server_connection : public replayed_state {
public:
    server_connection(link_pool& owner, std::shared_ptr<pool> owning, int node_id);
    ~server_connection();
    server_connection(const server_connection&) = delete;
    server_connection& operator=(const server_connection&) = delete;

    int node() const { return node_; }
    const std::shared_ptr<core::pool>& owning_pool() const { return pool_; }

    /// Is released when the connection is parked or destroyed. A session keeps the primary's slot
    /// itself, since that outlasts the connection.
    pool_slot slot;
    runtime::transport transport;
    protocol::reply_ledger ledger;
    pending_output output;
    /// While it has this much to send, nothing more is read for it from a client.
    static constexpr std::size_t output_bytes_max = 64 * 1024;
    reply_input input;

    ha::socket_address address;  ///< Where it is connected to: a cancel request goes there too.
    std::uint32_t backend_pid = 0;
    std::vector<std::byte> cancel_secret;
    std::vector<std::pair<std::string, std::string>> parameters;  ///< As reported at login.
    int major_version = 0;                                        ///< Zero if unknown.
    std::vector<std::byte> login_notices;  ///< For the client whose login it was.
    char status = 'I';                     ///< Of the last ReadyForQuery.
    message_run logged_replies;            ///< As log_backend_messages has told them.
    bool is_authenticated = false;         ///< The server has said AuthenticationOk.
    connection_residue residue;
    bool is_broken() const { return residue.has(residue::broken); }

    /// Stands for its role, its defaults and its server's configuration at login. Zero: its results
    /// are not cached.
    std::uint64_t cache_version = 0;
    /// Transactions are READ COMMITTED unless the session chooses another level.
    bool defaults_to_read_committed = false;

    core::catalog_counters catalog_counters;
    core::listed_settings listed_settings;

    /// Called when it is first shared. `catalog` outlives the connection.
    void watch_catalog(const catalog_change_counter& catalog)
    {
        catalog_ = &catalog;
        seen_generation_ = catalog.generation;
    }
    bool watches_catalog() const { return catalog_ != nullptr; }
    /// True once for each change of the catalog. Statements that ran before it was noticed were
    /// judged by old facts, and may have left settings.
    bool notice_catalog_change()
    {
        if (!catalog_) return false;
        const std::uint64_t now = catalog_->generation;
        return std::exchange(seen_generation_, now) != now;
    }

    core::judged_names judged_names;

    core::plan_age plan_age;

    /// A Close of a name goes to the server: unless the request fails before it, nothing is left
    /// there, of whatever session.
    void note_close_sent(const std::string& name);
    /// A statement of the session is prepared here in the middle of a request, under this name.
    void note_brought(const std::string& name)
    {
        brought_names_.push_back(name);
        has_unsettled_ = true;
    }
    /// Unknown code may have dropped or replaced the prepared mark.
    void doubt_mark_statement();
    /// Unknown code may have dropped or replaced the reset_statements().
    void doubt_reset_statements();
    /// ReadyForQuery has come.
    void note_request_end(bool has_failed)
    {
        if (has_failed || has_unsettled_) settle_request(has_failed);
    }
    /// The session that has shared it last; nobody: it is fresh.
    session_key last_holder{};
    /// Code with unknown effects has run, or the server has reported a changed setting.
    bool may_have_odd_settings = false;
    std::uint16_t numbers_version = 0;  ///< Its session's at its last nextval() here.
    clock::time_point previous_holder_left{};
    bool began_in_recovery = false;  ///< As a server has told that does not report in_hot_standby.
    /// DISCARD SEQUENCES goes to the server inside a request, which may skip it.
    void note_sequences_discarded() { sequences_are_new_ = has_unsettled_ = true; }

    /// While this is not zero, nothing new is sent, and no other session gets the connection.
    std::uint32_t cancels_under_way = 0;

    /// Null unless resolve_commits can mark transactions here.
    std::unique_ptr<primary_run> run;
    clock::time_point run_seen_at{};  ///< primary_run::seen_at by the local clock.
    clock::time_point next_run_query_at{};

    std::uint64_t generation = 0;  ///< See link_pool::renew.
    /// ha::node_view::generation_max when it was opened.
    std::uint32_t node_generation = UINT32_MAX;
    /// For a standby, the value of ha::server_identity_sql. Zero if the user may not read it.
    std::uint64_t server_identity = 0;
    std::string host;  ///< Set for a defined name, which may have several.
    clock::time_point connected_at{};
    /// By server_lifetime, less up to a tenth, so that connections of one moment end one after the
    /// other.
    bool is_too_old(std::chrono::seconds lifetime, clock::time_point now) const
    {
        if (lifetime.count() == 0) return false;
        constexpr std::uint32_t scatter = 2'654'435'761U;  // neighbouring pids end far apart
        const auto thousandths = (backend_pid * scatter >> 16) % 100;
        return now - connected_at >=
               lifetime.count() * std::chrono::milliseconds{1000 - thousandths};
    }
    clock::time_point leased_at{};  ///< When its session took it, or the last one did.
    std::uint64_t lease_count = 0;
    void note_leased(clock::time_point now)
    {
        leased_at = now;
        last_statement.clear();
        ++lease_count;
    }
    /// How many sessions have shared it. One that takes it again and again counts once: by when it
    /// began, so that none has to be remembered. One that is older than another here may be missed.
    std::uint64_t sharer_count = 0;
    void note_sharer(clock::time_point session_began)
    {
        if (session_began <= newest_sharer_) return;
        newest_sharer_ = session_began;
        ++sharer_count;
    }
    clock::time_point last_request_at{};  ///< Of a client, or the last keepalive.
    keepalive_interval keepalive;         ///< For the idle timeouts that it had at login.
    clock::time_point returned_at{};      ///< When it was parked.
    /// As the server has reported it last.
    std::string application_name;
    /// For SHOW: the beginning of what its session ran last, if that keeps the connection
    /// afterwards.
    std::string last_statement;
    link_facts facts() const;

    /// It owes nothing, nothing is under way to it or from it, and it is in no transaction.
    bool is_at_rest() const
    {
        return status == 'I' && ledger.is_idle() && !ledger.may_owe_more() &&
               cancels_under_way == 0 && output.is_empty() && input.is_empty() &&
               transport.is_open();
    }
    /// Nothing of any session is on it: it is as after its login.
    bool is_fresh() const { return last_holder == session_key{} && has_defaults(); }
    /// Returns false if it has state that no reset removes, and that belongs to another session.
    bool may_serve(session_key session) const
    {
        return !residue.has(residue::dblink_connection) || last_holder == session;
    }
    /// DISCARD PLANS has run on it.
    void note_plans_discarded();
    /// DISCARD ALL has run on it: it is fresh.
    void note_discard_all();

    /// Sends bytes, as far as the connection takes them at once; the rest stands in `output`. What
    /// is wrong with it the next read tells, which also gets what the server said last.
    void send(std::span<const std::byte> bytes);
    /// Sends more of `output`. False: the connection is lost, and the server has said nothing more.
    bool flush();
    /// While this object lives, what is sent stays in `output`, so that the next flush() takes one
    /// system call.
    class scoped_cork {
    public:
        explicit scoped_cork(server_connection& server) : server_(server) { ++server_.cork_count_; }
        ~scoped_cork() { --server_.cork_count_; }
        scoped_cork(const scoped_cork&) = delete;
        scoped_cork& operator=(const scoped_cork&) = delete;

    private:
        server_connection& server_;
    };
    /// Between these two, all that is sent stays in `output`.
    void withhold() { sendable_bytes_ = output.size(); }
    void stop_withholding() { sendable_bytes_.reset(); }

    /// Closes the connection and forgets its login, so that it can be opened again.
    void restart_login();
    /// For the pool: from here on it belongs to no worker, until transport.resume().
    void park();

private:
    friend class link_pool;

    void settle_request(bool has_failed);

    std::optional<std::size_t> sendable_bytes_;  // of `output`, while the rest is withheld
    std::uint8_t cork_count_ = 0;
    const catalog_change_counter* catalog_ = nullptr;
    std::uint64_t seen_generation_ = 0;
    bool has_unsettled_ = false;              // any of the next four
    bool has_failed_ = false;                 // this request, or one before it that is not settled
    std::vector<std::string> closed_names_;   // in this request
    std::vector<std::string> brought_names_;  // in this request
    bool sequences_are_new_ = false;          // in this request
    clock::time_point newest_sharer_{};       // when that session began
    budget_account* counted_in_ = nullptr;
    link_pool& owner_;
    std::shared_ptr<core::pool> pool_;
    int node_;
};

}  // namespace pgtorii::core
