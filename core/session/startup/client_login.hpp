#pragma once

#include "core/links/login_queue.hpp"
#include "core/login/login_rules.hpp"
#include "core/login/user_directory.hpp"
#include "core/runtime/loop/awaited_value.hpp"
#include "core/runtime/loop/deadlines.hpp"
#include "core/runtime/loop/side_threads.hpp"
#include "core/runtime/loop/task.hpp"
#include "core/session/parts/checkout.hpp"
#include "core/session/parts/client.hpp"
#include "core/session/worker/worker_context.hpp"
#include "protocol/startup.hpp"

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace pgtorii::core {

/// Times the steps in which a login waits for its client, and closes the connection if
/// login_pressure evicts it. A step is a whole message or the TLS handshake, so a client gains no
/// time by sending single bytes.
class client_wait {
public:
    explicit client_wait(client& owner) : client_(owner), check_(owner.events, event_pause) {}
    ~client_wait() { end_step(); }
    client_wait(const client_wait&) = delete;
    client_wait& operator=(const client_wait&) = delete;

    /// Call it before each wait for the client. The first call begins a step.
    void continue_step();
    void end_step();
    /// Call it when the client has logged in.
    void note_success();

private:
    client& client_;
    runtime::deadline check_;
    std::optional<clock::time_point> since_;
    bool was_slow_ = false;
};

/// The hint for errors about users whose password pgtorii does not know.
inline constexpr const char* unknown_password_hint =
    "Set auth_query, put the user into pool_passwd, or set allow_clear_text_frontend_auth to on.";

/// Takes a client from the accepted socket to the first ReadyForQuery. client_login.cpp has the
/// order of the steps: client_startup.cpp (the first packets), client_authentication.cpp (the
/// user) and client_admission.cpp (a server).
///
/// Invariants:
/// - An unauthenticated client learns nothing about users.
/// - A connection opened with a secret serves only clients that have proven that they know it,
///   or another value of its entry in pool_passwd.
/// - server_password_command serves only clients whose identity pgtorii has verified itself.
class client_login {
public:
    /// Returns false if the session is over. The client has then received the error, if any.
    static runtime::task<bool> log_in(client& client, checkout& checkout);

private:
    /// The information that a login needs from a server.
    enum class login_need : std::uint8_t {
        auth_method,
        acceptance,
        own_connection,  ///< The result of another login cannot be reused.
    };

    client_login(client& client, checkout& checkout)
        : client_(client),
          worker_(client.worker),
          checkout_(checkout)
    {
    }

    runtime::task<bool> log_in();
    runtime::task<bool> select_cluster(const protocol::startup_result& startup);
    void join_pool(protocol::startup_result& startup);
    bool may_use_common_pool() const;
    void join_own_pool();
    welcome welcome_for_client(const welcome& of_pool);
    std::string_view alias() const;
    runtime::task<bool> authenticate(const protocol::startup_result& startup);
    void become_server_user(const std::string& user);
    bool may_use_password_command(std::string_view server_user) const;
    runtime::task<> resolve_peer_name();
    runtime::task<bool> enter(const cancel_key& key);
    runtime::task<std::shared_ptr<const welcome>> find_cached_login();
    runtime::task<bool> complete_server_login(opening outcome);
    bool finish_login_with_connection(const cancel_key& key);
    bool admit(const welcome& startup, const cancel_key& key, std::span<const std::byte> notices);
    runtime::task<> join_current_pool();
    bool is_entry_revoked(std::string_view user) const;
    bool is_limited_console_client() const;
    bool count_client();
    void enter_console(const cancel_key& key);
    void send_startup_messages(const welcome& startup, const cancel_key& key,
                               std::span<const std::byte> notices);

    runtime::task<> verify_password_again(clock::time_point accepted_at);
    runtime::task<> log_in_for_verification();
    void watch_role(const welcome& startup);
    void watch_own_role();

    runtime::task<bool> read_startup(protocol::startup_result& startup);
    bool accepts_tls() const;
    bool take_client_slot(const protocol::startup_result& startup);
    runtime::task<bool> answer_ssl_request(protocol::startup_parser& parser);
    runtime::task<bool> encrypt(protocol::startup_parser& parser, bool is_direct);

    bool is_cached(login_need need) const;
    runtime::task<std::optional<opening>> log_in_at_server(login_need need, bool relays);
    void share_failure(login_need need, const opening& outcome);
    void release_waiters();

    runtime::task<> wait_while_paused();
    /// `relays` permits passing the server's authentication requests on to the client.
    runtime::task<opening> open_login_connection(bool relays);
    runtime::task<std::optional<opening>> open_unless_cached(login_need need, bool relays,
                                                             clock::duration waited);
    runtime::task<opening> open_with_slot(bool relays, clock::duration waited);
    bool is_permanent_limit(const protocol::pg_error& error) const;
    protocol::pg_error no_server_error() const;
    int choose_login_standby(bool accepts_any) const;
    runtime::task<int> find_login_node(bool needs_primary, clock::time_point give_up_at);
    bool may_try_another(const server_connection& server, opening& outcome);
    runtime::task<> report_login_failure(opening outcome);
    runtime::task<bool> relay_challenge(server_connection& server,
                                        std::span<const std::byte> challenge, bool wants_answer);

    runtime::task<bool> authenticate_by_hba(const protocol::startup_result& startup);
    runtime::task<bool> authenticate_by_server_method();
    runtime::task<bool> authenticate_without_servers(const protocol::startup_result& startup);
    runtime::task<bool> authenticate_for_console(const protocol::startup_result& startup);
    void adopt_credential(credential_ptr proven);
    runtime::task<> refuse_login(protocol::pg_error error, std::string log_detail);
    runtime::task<> refuse_unknown_user();
    void refuse_answer(const protocol::pg_error& error);
    runtime::task<> pause_login(clock::duration length);
    runtime::task<bool> wait_for_login_step();
    runtime::task<std::size_t> await_answer(bool wants_sasl);
    runtime::task<std::optional<config::secret>> read_answer(bool wants_sasl);
    runtime::task<credential_ptr> ask_for_password();
    runtime::task<bool> check_answer(challenge how, credential_ptr known);
    runtime::task<bool> check_md5(credential_ptr known);
    runtime::task<bool> check_scram(credential_ptr known);
    runtime::task<bool> check_clear_text(credential_ptr known);
    runtime::task<bool> check_externally(login_rules_ptr rules, const config::hba_record& record,
                                         credential_ptr known);
    runtime::task<bool> check_certificate(const login_rules& rules,
                                          const config::hba_record& record,
                                          const std::vector<std::string>& roles);
    runtime::task<bool> check_peer(const login_rules& rules, const config::hba_record& record,
                                   const std::vector<std::string>& roles);
    runtime::task<std::optional<protocol::scram_verifier>> verifier_for(credential_ptr known);
    runtime::task<std::optional<user_facts>> look_up_user(const login_rules& rules);
    runtime::task<const config::hba_record*> find_record(const login_rules& rules,
                                                         const protocol::startup_result& startup,
                                                         const std::vector<std::string>& roles);
    /// Runs `work` on a side thread and returns its result, or nullopt if the login has ended.
    template <class Work>
    runtime::task<std::optional<std::invoke_result_t<Work>>>
    run_on_side_thread(runtime::side_threads& where, Work work)
    {
        runtime::awaited_value<std::invoke_result_t<Work>> value{worker_.loop, client_.events,
                                                                 event_login};
        const bool is_taken = where.run(
            [deliver = value.deliver(), is_wanted = value.is_wanted(), work = std::move(work)] {
                if (is_wanted()) deliver(work());
            },
            client_.peer_host);
        if (!is_taken) {
            client_.send_fatal({.sqlstate = "53300", .message = "sorry, too many clients already"});
            co_return std::nullopt;
        }
        while (!value.is_there()) {
            if (!co_await wait_for_login_step()) co_return std::nullopt;
        }
        co_return value.take();
    }

    client& client_;
    worker_context& worker_;
    checkout& checkout_;
    std::optional<login_queue::entry> queued_;
    credential_ptr stored_credential_;  // the entry of pool_passwd at the time of the challenge
    /// The reported values of the movable parameters, if the session is to use the common pool.
    std::optional<protocol::startup_parameters> moved_values_;
    client_wait wait_{client_};
    scoped_timeout timeout_{client_};  // authentication_timeout
    bool needs_server_check_ = false;  // only a server can verify the password
    bool is_trusted_ = false;  // pool_hba.conf accepts the client without proof of its identity
    bool has_server_user_ = false;    // by server_user_list; servers do not challenge the client
    bool is_looked_up_ = false;       // auth_query has supplied the credential
    bool has_lookup_failed_ = false;  // auth_query has returned an error
    bool has_requested_password_ = false;  // pgtorii has asked for a password
};

/// Returns true if console_socket_login makes this client an administrator of the console.
bool has_console_socket_login(const client& who);

enum class header_status : std::uint8_t {
    accepted,
    missing,  ///< The connection may only start TLS and send another instance's cancel request.
    failed,   ///< The connection is over.
};

}  // namespace pgtorii::core
