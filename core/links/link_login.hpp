#pragma once

#include "core/links/link_opening.hpp"
#include "core/links/server_connection.hpp"
#include "core/settings/login_attempts.hpp"
#include "ha/view/identity_check.hpp"
#include "protocol/login_proof.hpp"
#include "protocol/writer.hpp"

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::core {

/// What a server says between the start-up message and its ReadyForQuery, without I/O: the owner
/// sends the start-up message, feeds what comes back, and obeys next(). Challenges are answered
/// with the credential of the link's pool. Fills in the link's parameters, key and state. A server
/// of version 17 or later is then asked whether the database has a login event trigger.
class link_login {
public:
    enum class step : std::uint8_t {
        need_more,
        answer,  ///< answer() is to be sent.
        derive,  ///< The credential has to derive keys for wanted(); then on_keys.
        ask,     ///< message() asks for an answer that only a client has. It goes to the server
                 ///< before more is fed.
        tell,    ///< message() is for the client too, who has nothing to answer.
        ready,
        failed,  ///< outcome() says why.
    };

    /// `relays`: without a credential, challenges that a client can answer as they are, which are
    /// those of md5 and SCRAM, are passed to him. Else a server that asks for a secret is of no
    /// use.
    link_login(server_connection& link, std::string_view user, bool relays);

    /// Replaces the pool's credential. Call it before feed().
    void use(credential_ptr secret) { secret_ = std::move(secret); }
    /// Has the check precede all other queries. Call it before feed().
    void verify(const ha::identity_check& check) { identity_ = check; }
    /// Has the login find server_connection::server_identity. Call it before feed().
    void identify_server() { must_identify_ = true; }
    void feed(std::span<const std::byte> received);
    step next();
    /// Has the login followed by the query of `attempts`. Call it before feed().
    void ask_defaults(login_attempts& attempts) { attempts_ = &attempts; }
    /// The message of the last step, whole. Valid until the next call that isn't const.
    std::span<const std::byte> message() const { return message_; }
    const opening& outcome() const { return outcome_; }
    /// Of the last step; holds a proof, or even a password. Valid until the next call that isn't
    /// const.
    std::span<const std::byte> answer() const { return answer_.bytes(); }
    const protocol::scram_client::derivation& wanted() const { return proof_.wanted(); }
    /// `answer` or `failed`.
    step on_keys(const result<protocol::scram_client_keys>& keys);

private:
    step on_message(char type);
    step on_ready();
    step on_unverified();
    void ask_about_server();
    step on_own_answer(char type, std::span<const std::byte> body);
    step on_identity_answer(char type, std::span<const std::byte> body);
    step on_challenge(std::span<const std::byte> body);
    step prove(const protocol::authentication_message& asked);
    step on_unprovable(const protocol::authentication_message& asked);
    step fail(std::string_view why);

    /// The longest message that a server may send during login.
    static constexpr std::size_t message_bytes_max = 1024 * 1024;

    server_connection& link_;
    std::string_view user_;
    credential_ptr secret_;
    bool relays_;
    std::vector<std::byte> received_;
    std::size_t used_ = 0;            // of received_
    std::size_t received_bytes_ = 0;  // in all
    std::size_t question_count_ = 0;  // of our own
    bool is_trigger_told_ = false;
    ha::identity_check identity_;
    login_attempts* attempts_ = nullptr;
    login_query* query_ = nullptr;
    bool must_identify_ = false;
    // The answers come in this order.
    bool awaits_identity_ = false;
    bool awaits_defaults_ = false;
    bool awaits_other_ = false;
    std::span<const std::byte> message_;
    protocol::login_proof proof_;
    protocol::message_buffer answer_;
    opening outcome_;
};

}  // namespace pgtorii::core
