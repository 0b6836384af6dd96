#pragma once

#include "core/base/clock.hpp"
#include "ha/client/password_output.hpp"

#include <cstddef>
#include <functional>
#include <list>
#include <map>
#include <optional>
#include <string>
#include <vector>

namespace pgtorii::ha {

/// The user and the server to which a password applies.
struct password_key {
    std::string user;
    std::string host;
    int port = 0;
    auto operator<=>(const password_key&) const = default;
};

struct password_answer {
    password_ptr password{};  ///< Null: the login must give up.
    std::string failure{};    ///< Why the command has failed; empty if it works.
};

/// A login's request for a first password, or for a replacement of a rejected one.
struct password_request {
    password_ptr rejected;  ///< Null if the login had none.
    clock::time_point deadline;
    std::function<void(password_answer)> deliver;
};

/// A password that cannot be fetched or is rejected, for the list of problems.
struct password_fault {
    password_key key;
    std::string failure;  ///< Empty: the command works, but the server rejects its password.
    bool has_usable_password = false;
};

/// Holds the passwords of server_password_command, and decides when the command runs and when a
/// rejected login is repeated. Has no I/O.
///
/// A rotation changes the server and the secret store at different moments. So a login falls back
/// to the password that the server accepted last. Without one, it waits for up to `retry_window`,
/// while the command runs at growing intervals. After each run, one waiting login tests the
/// password on behalf of all.
class password_cache {
public:
    static constexpr std::chrono::seconds retry_window{5};
    static constexpr std::size_t entry_count_max = 4096;
    /// The limit on concurrent runs of the command.
    static constexpr std::size_t run_count_max = 16;

    /// Returns the password for a login's first attempt, or null.
    password_ptr first(const password_key& key, clock::time_point now);
    /// Queues a login's request for a password. advance() answers it by its deadline.
    void request(const password_key& key, password_request pending, clock::time_point now);
    void on_accepted(const password_key& key, const password_ptr& password);
    void on_run_end(const password_key& key, password_output output, clock::time_point now);
    /// Forgets the users that `is_kept` rejects, and makes a run due for the others.
    void on_reload(const std::function<bool(const std::string& user)>& is_kept);

    struct actions {
        /// The passwords for which to run the command. Each result must go to on_run_end().
        std::vector<password_key> runs;
        /// Callbacks that pass the answers to the waiting logins.
        std::vector<std::function<void()>> deliveries;
    };
    actions advance(clock::time_point now);
    /// Returns when advance() must run next. Any other call may make that time earlier.
    clock::time_point due_at() const { return due_at_; }

    std::vector<password_fault> faults(clock::time_point now) const;

private:
    /// The time during which logins are retried: from the first request for a password until the
    /// server accepts one.
    struct retry_period {
        clock::time_point end;
        int run_count = 0;
        bool has_rejection = false;
        bool has_late_rejection = false;  // in the last round of retries, or after it
    };
    struct entry {
        /// The last password that the command printed.
        password_ptr latest;
        /// The last password that the server accepted; null once the server has rejected it.
        password_ptr accepted;
        bool is_latest_rejected = false;
        clock::time_point refresh_at{};
        clock::time_point expires_at{};
        clock::time_point used_at{};
        clock::time_point run_began_at{};
        clock::time_point backoff_end{};  // no run begins earlier
        bool is_running = false;
        bool is_run_outdated = false;  // it began before a reload
        int failure_count = 0;
        std::string failure;
        std::optional<retry_period> retry;
        std::list<password_request> waiting;

        /// Returns the password to try now; null if there is none, or it has expired.
        password_ptr best(clock::time_point now) const;
        clock::time_point next_run_at(clock::time_point now) const;
        clock::time_point evict_at() const;
        void store(password_output output, clock::time_point now);
    };

    entry* find_or_add(const password_key& key);
    void answer(password_request& pending, password_answer reply);
    void answer_all(entry& cached, const password_answer& reply);
    void answer_after_run(entry& cached, clock::time_point now);

    std::map<password_key, entry> entries_;
    std::vector<std::function<void()>> deliveries_;
    std::size_t run_count_ = 0;
    clock::time_point due_at_ = clock::time_point::max();
};

}  // namespace pgtorii::ha
