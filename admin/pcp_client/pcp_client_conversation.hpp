#pragma once

#include "admin/pcp_client/pcp_client_programs.hpp"
#include "config/text/secret.hpp"
#include "protocol/pcp_packet.hpp"

#include <cstdint>
#include <string>
#include <string_view>

namespace pgtorii::admin::pcp_client {

/// A PCP request packet.
struct request {
    char type;
    std::string body;
    char answer;  ///< The type of the response packets.
};

request make_request(const program& prog, const parsed_args& args);

/// The client side of PCP, without I/O: logs in, sends one request and collects the response. It
/// handles arbitrary bytes from the server safely.
class conversation {
public:
    enum class state : std::uint8_t {
        awaiting_salt,
        awaiting_login_result,
        wants_answer,
        done,    ///< rows() has the response.
        failed,  ///< failure() has the error message.
    };

    conversation(std::string user, const config::secret& password, request to_send);

    /// Processes bytes from the server. Ignores them in the states `done` and `failed`.
    state take(std::string_view bytes);

    /// Returns and clears the bytes to send.
    std::string take_output() { return std::exchange(output_, {}); }
    /// Returns a line for each packet since the last call, as --debug shows them.
    std::string take_trace() { return std::exchange(trace_, {}); }
    const response_rows& rows() const { return rows_; }
    const std::string& failure() const { return failure_; }
    bool is_login_refused() const { return is_login_refused_; }

private:
    state on_packet(const protocol::pcp_packet& packet);
    state on_salt(std::string_view salt);
    state on_login(std::string_view body);
    state on_response(std::string_view body);
    state fail(std::string why);

    std::string user_;
    config::secret stored_hash_;
    request request_;
    state state_ = state::awaiting_salt;
    std::string input_;
    std::string output_;
    std::string trace_;
    response_rows rows_;
    std::size_t row_bytes_ = 0;
    std::string failure_;
    bool is_login_refused_ = false;
};

/// Formats an error packet as Pgpool-II's programs do.
std::string error_text(std::string_view body);

}  // namespace pgtorii::admin::pcp_client
