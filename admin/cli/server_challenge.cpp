#include "admin/cli/server_challenge.hpp"

#include "ha/client/probe_io.hpp"
#include "protocol/authentication.hpp"
#include "protocol/byte_reader.hpp"
#include "protocol/server_messages.hpp"

#include <memory>
#include <utility>

namespace pgtorii::admin {

namespace {

/// Performs a login up to the server's password challenge. ha::converse() does the I/O.
class challenge_conversation {
public:
    challenge_conversation(const ha::check_login& as, std::string nonce)
        : scram_(protocol::scram_binding{}, std::move(nonce))
    {
        output_.startup_message(as.user, as.database, {});
    }

    std::span<const std::byte> output() const { return output_.bytes(); }
    void on_sent() { output_.clear(); }
    void on_bytes(std::span<const std::byte> bytes)
    {
        const auto failure =
            frames_.feed(bytes, [this](char type, std::span<const std::byte> body) {
                is_done_ = type != 'R' || !handle_auth_request(body);
                return !is_done_;
            });
        if (failure) is_done_ = true;
    }
    void on_end() { is_done_ = true; }
    bool is_done() const { return is_done_; }
    static ha::key_derivation missing_keys() { return {}; }
    static void on_keys(const result<protocol::scram_client_keys>&) {}

    server_challenge found;

private:
    bool handle_auth_request(std::span<const std::byte> body)
    {
        using code = protocol::authentication_code;
        const auto request = protocol::read_authentication(body);
        if (!request || request->is(code::ok)) return false;
        if (request->is(code::sasl) && !std::exchange(found.wants_password, true)) {
            output_.sasl_initial_response(scram_.mechanism(), scram_.first_message());
            return true;
        }
        if (request->is(code::sasl_continue) && found.wants_password) {
            if (auto wanted = scram_.challenge(protocol::as_text(request->rest)))
                found.scram = std::move(*wanted);
        }
        found.wants_password = true;
        return false;
    }

    protocol::scram_client scram_;
    protocol::message_buffer output_;
    ha::reply_frames frames_;
    bool is_done_ = false;
};

}  // namespace

runtime::awaitable<ha::observation> probe_once(runtime::executor executor,
                                               const ha::node_config& node, ha::look_for what,
                                               runtime::tls_context_ptr tls)
{
    ha::address_source resolver(executor, node.hostname, node.port);
    auto probed = co_await ha::look_at(executor, node, what, resolver, tls);
    if (probed.connection) ha::disconnect(*probed.connection);
    co_return std::move(probed.seen);
}

runtime::awaitable<server_challenge>
read_auth_challenge(runtime::executor executor, ha::node_config node, runtime::tls_context_ptr tls)
{
    constexpr std::chrono::seconds limit{10};
    const auto until = clock::now() + limit;
    ha::address_source resolver(executor, node.hostname, node.port);
    const auto addresses = co_await resolver.resolve(until);
    auto nonce = protocol::scram_client::make_nonce();
    if (!addresses || !nonce) co_return server_challenge{};
    const auto connection = std::make_shared<runtime::control_connection>(executor);
    challenge_conversation conversation{node.login, std::move(*nonce)};
    if (!co_await ha::connect(*connection, *addresses, node.certificate_name(), tls,
                              node.connect_timeout, until))
        (void)co_await ha::converse(*connection, conversation);
    if (conversation.found.wants_password)
        connection->drop();  // the server would log a Terminate as an invalid password response
    else
        ha::disconnect(*connection);
    co_return std::move(conversation.found);
}

}  // namespace pgtorii::admin
