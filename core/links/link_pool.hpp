#pragma once

#include "core/links/login_queue.hpp"
#include "core/links/pool_budget.hpp"
#include "core/links/server_connection.hpp"
#include "core/login/credential.hpp"
#include "core/login/known_startups.hpp"
#include "core/login/login_status.hpp"
#include "core/settings/login_history.hpp"

#include <array>
#include <atomic>
#include <chrono>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

namespace pgtorii::core {

/// An idle connection to these would block PostgreSQL's CREATE DATABASE: none is kept.
inline bool is_template_database(std::string_view database)
{
    return database == "template0" || database == "template1";
}

/// What a login answers to a client: the server's own, kept while the pool has a link.
struct welcome {
    std::vector<std::pair<std::string, std::string>> parameters;
    clock::time_point told_at{};
    /// The same as messages, for the many who are told it again: but for application_name, which
    /// belongs at `name_at`. Empty: not made.
    std::vector<std::byte> messages{};
    std::size_t name_at = 0;
};

using connection_list = std::vector<std::unique_ptr<server_connection>>;

/// What the pools share that differ only in their defaults. Guarded as a pool is.
struct pool_family {
    std::string name;                         ///< Of its first pool, in the link_pool.
    std::shared_ptr<pool_accounts> accounts;  ///< num_init_children limits them together.
    login_history history;
    login_queue logins;          ///< Has its own mutex.
    login_defaults_ptr current;  ///< What the primary gives to new sessions.
    std::uint64_t current_id = 0;
    clock::time_point current_at = clock::time_point::min();  ///< When that login began.
    /// The last welcome of its pools, which outlasts their connections.
    std::shared_ptr<const core::welcome> last_welcome;
    /// Selects the host of the next connection, if a definition has several.
    std::atomic<std::size_t> host_turn{0};
    std::string role_name;  ///< As a server has reported it. Empty until a client has logged in.
};

/// The constant part of a pool, which is the same in its whole family.
struct pool_origin {
    std::string key;            ///< The canonical start-up message of its first session.
    credential_ptr credential;  ///< Proves the user to servers; null: only those that ask nothing.
    std::string user;
    std::string database;
    /// The database for limits, PAUSE, statistics and the catalog cache. It is the name that the
    /// client has given if that is a defined one, and otherwise `database`.
    std::string name;
    std::uint32_t edition = 0;     ///< See link_home::edition.
    std::string application_name;  ///< Of that message.
    /// Other sessions may have another application_name, which many clients make of a process id or
    /// host: a link is told whose it is. False: they have none, or one that servers change.
    bool shares_names = false;
    std::shared_ptr<pool_family> family;  ///< Null for a listening connection.
};

/// The links of one user, database, set of start-up parameters, secret and login_defaults. A client
/// that has not proved that it knows the secret never gets a link that was opened with it. Guarded
/// by the link_pool's mutex.
struct pool : pool_origin {
    std::size_t link_count = 0;                        ///< Parked, leased and opening.
    std::unordered_map<int, std::size_t> link_counts;  ///< The same by node.
    std::unordered_map<int, std::deque<std::unique_ptr<server_connection>>>
        parked;  ///< By node; the newest at the back.
    /// Set when a server let this user in, by the credential or without asking. While it is there,
    /// and not too old, a login needs no server.
    std::shared_ptr<const core::welcome> welcome;
    /// Its sessions ask for numbers from sequences in a later transaction than they take them.
    std::atomic<bool> reserves_for_currval{false};
    std::atomic<unsigned> sequence_trials{0};  ///< See sequence_values::note_advance().
    /// When the log may report again that custom setting names cost this pool connections.
    std::atomic<clock::time_point> next_names_report{};
    /// The role and defaults of all its links and sessions. The first login sets them for good.
    login_defaults_ptr defaults;
    std::atomic<std::uint64_t> defaults_id{0};  ///< Any thread.
    std::atomic<std::uint32_t> role_oid{0};     ///< Any thread.
    /// Returns true if new sessions join another pool of the family.
    bool is_superseded() const { return family && family->current_id != defaults_id; }
    /// See link_pool::note_growth(). Any thread.
    bool cannot_grow() const { return cannot_grow_; }
    /// The server_connection::cache_version of its last login at the primary. Any thread.
    std::atomic<std::uint64_t> cache_version{0};
    /// That version has changed, so a standby that differs may not have reloaded yet. Any thread.
    bool has_new_configuration() const { return has_new_configuration_; }
    clock::time_point left_until{};  ///< Until then no link of it is kept.
    /// Links of an earlier generation are not used again; see link_pool::renew. Any thread.
    std::atomic<std::uint64_t> generation_min{1};
    /// generation_min as of the last link_pool::renew, without the pool's own renewals. Any thread.
    std::atomic<std::uint64_t> generation_requested{0};
    /// Its database has a login event trigger: each client logs in at a server.
    bool has_login_trigger = false;
    /// By node: a hash of the parameters that the server has reported at the last login.
    std::unordered_map<int, std::size_t> reported;
    login_status login;

    /// The last server that was asked has let this user in: links may be opened in advance.
    bool lets_in = false;
    bool was_entered = true;        ///< By a session that logs in, since the last sweep.
    bool is_in_use = true;          ///< Sessions have it, or had it lately.
    clock::time_point last_used{};  ///< As the last sweep saw it.

private:
    friend class link_pool;
    login_defaults_ptr successor_;
    std::uint64_t successor_for_ = 0;  // valid while this is pool_family::current_id
    std::atomic<bool> cannot_grow_{false};
    std::atomic<bool> has_new_configuration_{false};
};

/// A session in the queue for a slot.
struct waiting_session : slot_request {
    std::shared_ptr<pool> of;
    /// Runs once, under the pool's mutex, when the request is granted or rejected. `is_here`: on
    /// the session's own worker; else it may only post.
    std::function<void(bool is_here)> wake;
    bool accepts_link = true;
    /// May come with the slot. It is still watched on the session's worker.
    std::unique_ptr<server_connection> link;
    bool is_rejected = false;
    /// Once this is false, only the session uses this object.
    std::atomic<bool> is_queued{false};
};

/// Describes a pool at a moment.
struct pool_load {
    std::uintptr_t id = 0;  ///< Its address, only to be compared.
    std::string user;
    std::string database;  ///< The pool's name.
    std::size_t link_count = 0;
    std::size_t waiting_count = 0;  ///< Includes unauthenticated clients.
    clock::duration longest_wait{};
    std::optional<reached_slot_limit> limit{};  ///< Set if clients wait because a limit is reached.
    std::size_t failed_count = 0;               ///< See link_pool::take_failed_checkouts().
};

/// A pool_budget with its mutex. The link_pools of all defined names share one, so that a user's
/// limit covers them all.
class shared_budget {
public:
    explicit shared_budget(slot_limits limits) : budget_(std::move(limits)) {}

    /// Connections beyond the new limits are closed as they become idle.
    void set_limits(const slot_limits& limits);

private:
    friend class link_pool;

    /// `worker` is the calling worker, or negative for another thread. The caller holds the mutex.
    void apply_effects(int worker);
    /// Returns `holder`, or all members if it is null.
    std::span<link_pool* const> holders(link_pool* const& holder) const;
    std::size_t recall(const slot_recall& wanted, const std::function<void()>& done) const;

    std::mutex mutex_;
    pool_budget budget_;
    std::vector<link_pool*> members_;  // those that have had a pool
    clock::time_point expired_at_{};
};

/// Keeps the pools and their idle connections, and applies the decisions of the pool_budget.
///
/// Process-wide behind one mutex. Where sessions share links, their workers keep slots and links
/// between two transactions (idle_leases), and come here only if a client waits for a limit that
/// the slot counts against. Parked links are not watched: `take` checks that they are still silent.
class link_pool {
public:
    /// Posts a recall to those of its workers that have idle slots, and returns their number. Each
    /// then calls `done`, unless that is empty. May be called under the mutex.
    using recall_function =
        std::function<std::size_t(slot_recall, const std::function<void()>& done)>;
    explicit link_pool(slot_limits limits, recall_function recall = {});
    link_pool(std::shared_ptr<shared_budget> budget, recall_function recall);
    ~link_pool();

    static constexpr std::size_t extra_turn_count_max = pool_budget::reserve_slot_count;

    std::size_t link_count_max() const;
    void set_limits(const slot_limits& limits) { shared_->set_limits(limits); }
    /// Negative: there is no primary.
    void set_primary(int node);
    struct smart_shutdown {
        std::int16_t node = -1;   ///< The primary while it rejects logins.
        bool is_held_up = false;  ///< A session is known to keep a connection there.
    };
    void set_shutdown(smart_shutdown now) { shutdown_.store(now); }
    smart_shutdown shutdown() const { return shutdown_.load(); }

    /// The pool of this start-up message and credential, made when it is not there. Each `alias` of
    /// a database has pools of its own, since it may have its own pool mode.
    std::shared_ptr<pool> find(std::string_view packet, std::string_view user,
                               std::string_view database, const credential_ptr& proven = {},
                               std::string_view alias = {}, std::uint32_t edition = 0);
    /// Returns true if there is a pool. Without one there is no connection and no session.
    bool has_pools() const;
    known_startups& startups() { return startups_; }

    // Slots and the connections that they permit: link_pool_checkout.cpp. A turn is a slot of the
    // primary.
    /// Returns the pool's account for a standby, or for primary_budget. Locks only at its first
    /// use.
    budget_account& account_of(const pool& of, int server);
    bool has_free_turn(const pool& of) const;
    /// Takes the slot if it is free. Otherwise sets `exhausted` to the reason.
    bool take_slot(pool_slot slot, const budget_limit** exhausted = nullptr);
    pool_budget::outcome take_slot_or_queue(waiting_session& who);
    void return_slot(pool_slot slot);
    /// Call it for a client that has waited for reserve_pool_timeout.
    void open_reserve(const waiting_session& who);
    /// Recalls the idle slots that `who` waits for. Returns how often `done` will be called.
    std::size_t recall_for(const waiting_session& who, const std::function<void()>& done);
    /// A turn that a stranger got is no stranger's any more: he is known now, or gives it back.
    void end_strangers_turn();
    /// Whether strangers stand in the queue.
    bool has_strangers() const;
    /// Leaves the queue. Returns false if the request has been granted or rejected meanwhile.
    bool leave_queue(waiting_session& who);
    bool is_queued(const waiting_session& who) const;
    /// For a look-up in the catalog, which never waits: a turn that is free now, or else one of
    /// `extra_turn_count_max` that sessions don't have, so that look-ups go on while all turns are
    /// taken. With it goes one link, and the look-up returns it by return_look_up_turn.
    enum class look_up_turn : std::uint8_t { none, session, extra };
    look_up_turn take_look_up_turn(pool& of, int worker);
    void return_look_up_turn(pool& of, int worker, look_up_turn which);
    /// Returns true if clients wait for a limit that the pool has on the primary. Takes no lock.
    static bool has_waiters(const pool& of)
    {
        return of.family->accounts->primary().is_contended();
    }
    /// How many stand before `who` in the queue of its pool.
    std::size_t count_ahead_of(const waiting_session& who) const;
    /// Returns the limit that the account has reached.
    reached_slot_limit bound_of(const budget_account& of) const;
    /// See pool_budget::is_within_share().
    bool is_within_share(const budget_account& of, clock::time_point now);

    /// A parked link of this pool and node that is alive, or null: the caller makes one. `known`:
    /// only one whose server knows no other custom settings.
    std::unique_ptr<server_connection> take(pool& from, int node,
                                            const custom_names* known = nullptr,
                                            bool* has_passed_over = nullptr);
    bool has_parked(const pool& of, int node) const;
    /// Returns true if the extra turns have opened more connections to `node` than may stay.
    bool is_over_limit(const pool& of, int node);
    /// Counts the pool's connections to `node`, whether idle or in use.
    std::size_t link_count(const pool& of, int node) const;
    bool has_link(const pool& of, int node) const { return link_count(of, node) > 0; }
    /// Returns a new, unconnected link, which counts from now on. Needs a slot. Closes parked links
    /// to stay within the limits. Returns null if that fails and the extra connections are in use.
    std::unique_ptr<server_connection> make(const std::shared_ptr<pool>& home, int node);
    /// Parks a clean link and releases its slot, or passes both to a session of the same worker.
    /// The caller has detached its session's state from it. A link beyond the limits is closed.
    void put(std::unique_ptr<server_connection> link, clock::time_point now,
             bool is_of_look_up = false);

    /// Takes note of a link that has just logged in; `is_primary`: at the primary. Returns true if
    /// it is the first to show that its pool has a login event trigger. The pool's older links
    /// and its welcome go then, and also if the server reports other parameters than before.
    bool note_login(server_connection& link, bool is_primary);

    // Roles and defaults: link_pool_defaults.cpp
    /// Returns the pool of this family that new sessions join.
    std::shared_ptr<pool> current_of(const std::shared_ptr<pool>& of);
    /// Returns the pool that differs from `of` only in its startup message.
    std::shared_ptr<pool> counterpart_of(const pool& of, std::string_view packet);
    login_defaults_ptr defaults_of(const pool& of) const;
    login_defaults_ptr current_defaults(const pool& of) const;
    /// Records what a server would have given to a login that `began` then.
    void note_defaults(const std::shared_ptr<pool>& of, const login_defaults_ptr& found,
                       bool is_primary, clock::time_point began);
    /// Records whether the primary has accepted a new connection with the pool's password, role and
    /// defaults.
    static void note_growth(pool& of, bool is_possible) { of.cannot_grow_ = !is_possible; }
    /// Moves a new link to the pool of its family that has these defaults. The slot stays valid.
    void move_to_sibling(server_connection& link, const login_defaults_ptr& defaults);
    /// The same for a link that has got new values for defaults that could not be restored. The
    /// sessions of its former pool follow when they need a connection.
    void move_to_successor(server_connection& link, const login_defaults_ptr& defaults);
    /// Returns the pool that they follow to, or null.
    std::shared_ptr<pool> successor_of(const pool& of);
    void set_role_name(const pool& of, std::string name);
    std::string role_name_of(const pool& of) const;
    /// Takes login_query::result_settings() of a new link.
    void note_result_settings(server_connection& link, std::uint64_t hash, bool is_primary);
    /// Returns true if a login would rely on defaults that were last checked before `since`.
    bool needs_defaults_check(const pool& of, clock::time_point since) const;
    /// Closes an idle connection to `node` from another pool of the same user. `includes_own`: one
    /// of `of` will do. Returns false if there is none.
    bool close_idle_for(const pool& of, int node, bool includes_own);
    /// Sends the next login of this family to a server.
    void require_login(const std::shared_ptr<pool>& of);
    /// Any role or default may have changed: the next login of each pool checks that.
    void doubt_defaults();
    clock::time_point defaults_doubted_at() const { return defaults_doubted_at_; }

    void set_welcome(pool& of, std::shared_ptr<const core::welcome> what);
    /// The next login of each pool asks a server, and so finds out whether ALTER ROLE or ALTER
    /// DATABASE has changed what it reports.
    void forget_welcomes();
    /// Returns the last welcome of the pool's family, however old, or null.
    std::shared_ptr<const core::welcome> last_welcome_of(const pool& of) const;
    /// Forgets what the servers have said about logins, because other servers take their place.
    void forget_servers();
    /// Returns the time of the last forget_welcomes().
    clock::time_point roles_altered_at() const { return roles_altered_at_; }
    /// Null: a server has to be asked. So it has when none has let this user in since: it may want
    /// another password now, or one at all, or the role may have lost its right to log in.
    std::shared_ptr<const core::welcome> welcome_of(const pool& of, clock::time_point since) const;
    /// What servers ask of this user at this database, as one of them has just said.
    void set_demand(const pool& of, challenge asked, clock::time_point now);
    /// Nothing: none has said so for demand_life.
    std::optional<challenge> demand_of(const pool& of, clock::time_point now) const;
    /// Sets `reserves_for_currval` of all pools of this user and database, now and in future.
    /// False: it was set already.
    bool keep_numbers(const pool& of);
    /// The pool's login is no longer valid. Until a server accepts it again, new clients must ask
    /// one, and the connections stay only as long as the pool has sessions.
    void retire(pool& of);
    /// The same for all pools of a credential.
    void retire(const core::credential& gone, std::string_view user);
    /// Records that the primary has accepted this password of the link's role.
    void note_password(const server_connection& link, const credential_ptr& accepted);
    /// Returns the password that the primary has accepted last for the pool's role, or null. It is
    /// for sessions that are open already, and must never admit a client.
    credential_ptr newest_password(const pool& of) const;
    /// Returns true if the pool has sessions, or a welcome from `since` or later.
    bool is_in_service(const std::weak_ptr<pool>& which, clock::time_point since) const;

    /// Closes links parked longer than `life_time` (zero: no limit), a tenth less for some so that
    /// they don't all go at once, but keeps the newest `kept_count` of each node and pool in use;
    /// parked links past `age_limit`; and pools that nobody uses.
    void expire(clock::time_point now, std::chrono::seconds life_time, std::size_t kept_count = 0,
                std::chrono::seconds age_limit = {});
    /// A pool without sessions counts so long as one in use.
    static constexpr std::chrono::minutes unused_pool_life{5};
    /// Closes parked links that their server has closed, or that have something to say.
    void drop_ended();
    /// Links that pools in use lack of `kept_count` to each node that they have had links to, one
    /// entry for each; no more than there is room for, and none where a server has refused one.
    struct missing_link {
        std::shared_ptr<pool> of;
        int node;
    };
    std::vector<missing_link> missing_links(std::size_t kept_count);
    /// A link that was opened in advance was not let in: no more of them, until a session is.
    void note_refused(pool& of);
    /// Closes all parked links to a node that is down.
    void drop_node(int node);
    /// Closes all parked links to a database, and for `leave_time` keeps none there: a statement
    /// wants it for itself. What servers have said of its users holds no more.
    void leave_database(std::string_view database, clock::time_point now);
    /// PostgreSQL waits half of it for others to go.
    static constexpr std::chrono::seconds leave_time{10};
    /// Closes the parked links of the pools with this name; an empty name stands for all.
    void drop_parked(std::string_view name);
    /// The same, and those in use when they are given back: they were opened by rules that hold no
    /// more.
    void renew(std::string_view name = {});
    /// A link of before the last renewal of its pool, or one with a login event trigger.
    bool is_outdated(const server_connection& link) const
    {
        return link.generation < link.owning_pool()->generation_min.load(std::memory_order_relaxed);
    }
    /// Returns true if renew() has outdated the link, and not just a change of the server's
    /// defaults.
    bool is_replaced(const server_connection& link) const
    {
        return link.generation != 0 && link.generation < link.owning_pool()->generation_requested;
    }

    /// Of all parked links, in no order. For SHOW.
    std::vector<parked_link_facts> parked_links() const;

    link_counts count_links() const;
    /// Returns the pools that have waiting clients; with `includes_links`, also those with links.
    std::vector<pool_load> loads(clock::time_point now, bool includes_links) const;
    /// Returns the pools in which checkouts have failed since the last call: the queue was full, or
    /// a client left it without a slot. Such clients may never wait long enough for loads().
    std::vector<pool_load> take_failed_checkouts();
    /// Connections of the pools with this name, to whatever server; an empty name stands for all.
    std::size_t link_count_of(std::string_view name) const;

    /// For tests and SHOW.
    std::size_t turn_count() const;
    std::size_t waiting_count() const;
    std::size_t link_count(int node) const;
    std::size_t parked_count() const;

private:
    friend class server_connection;
    friend class shared_budget;

    /// For ~server_connection.
    void forget(server_connection& gone);
    std::shared_ptr<pool> sibling(const pool& of, const login_defaults_ptr& defaults);
    std::shared_ptr<pool> current_sibling(const std::shared_ptr<pool>& of);
    bool has_recent_defaults(const pool_family& family, clock::time_point now) const;
    void renew_pool(pool& of, connection_list& dropped);
    bool evict_for(const budget_account& account, std::ptrdiff_t change, connection_list& closed);
    bool evict_oldest(const budget_limit* limit, int node, connection_list& closed);
    void evict_surplus(connection_list& closed);
    bool must_close(const server_connection& link, clock::time_point now, bool is_of_look_up) const;
    bool pass_locally(std::unique_ptr<server_connection>& link);
    void note_failed_checkout(const waiting_session& who);
    void apply_effects(int worker) { shared_->apply_effects(worker); }

    const std::shared_ptr<shared_budget> shared_;
    pool_budget& budget_;
    std::mutex& mutex_;
    const recall_function recall_;
    bool is_member_ = false;  // of shared_
    std::size_t extra_turn_count_ = 0;
    std::unordered_map<std::string, std::shared_ptr<pool>> pools_;
    known_startups startups_;
    struct told_demand {
        challenge asked;
        clock::time_point at;
    };
    static constexpr std::chrono::seconds demand_life{60};
    /// Anybody can name users and databases.
    static constexpr std::size_t demand_count_max = 10'000;
    std::unordered_map<std::string, told_demand> demands_;  ///< By user and database.
    struct accepted_password {
        credential_ptr secret;
        std::uint32_t role = 0;
        clock::time_point at = clock::time_point::min();
    };
    std::unordered_map<std::string, accepted_password> passwords_;  // by user, while it has a pool
    std::set<std::string> number_keepers_;                          // user and database
    std::unordered_map<int, std::size_t> link_counts_;              // by node
    std::vector<pool_load> failed_checkouts_;
    std::uint64_t failed_checkout_count_ = 0;
    std::atomic<std::uint64_t> generation_{1};
    std::atomic<smart_shutdown> shutdown_{{-1, false}};
    std::atomic<clock::time_point> defaults_doubted_at_{clock::time_point::min()};
    std::atomic<clock::time_point> roles_altered_at_{clock::time_point::min()};
};

}  // namespace pgtorii::core
