#include "admin/pcp_client/pcp_client_conversation.hpp"

#include "admin/pcp_client/pcp_client_record.hpp"
#include "config/text/text.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>

namespace pgtorii::admin::pcp_client {

namespace {

constexpr std::size_t body_bytes_max = 4 << 20;
constexpr std::size_t answer_bytes_max = 256 << 20;

struct server_error {
    std::string severity = "ERROR";
    std::string message = "Unknown Error";
    std::string detail;
};

server_error read_error(std::string_view body)
{
    server_error read;
    for (const auto field : protocol::pcp_strings(body)) {
        if (field.empty()) break;
        const auto text = escape_for_terminal(field.substr(1));
        switch (field.front()) {
        case 'S': read.severity = text; break;
        case 'M': read.message = text; break;
        case 'D': read.detail = text; break;
        default: break;
        }
    }
    return read;
}

std::string to_text(const server_error& error)
{
    return fmt::format("{}:  {}\n{}", error.severity, error.message,
                       error.detail.empty() ? "" : fmt::format("DETAIL:  {}\n", error.detail));
}

}  // namespace

std::string error_text(std::string_view body)
{
    return to_text(read_error(body));
}

request make_request(const program& prog, const parsed_args& args)
{
    const bool uses_alternate_request =
        prog.alternate_request != 0 && (args.is_graceful || args.is_for_cluster);
    return {.type = uses_alternate_request ? prog.alternate_request : prog.request,
            .body = prog.body(args),
            .answer = prog.answer};
}

conversation::conversation(std::string user, const config::secret& password, request to_send)
    : user_(std::move(user)),
      request_(std::move(to_send))
{
    auto hash = protocol::pcp_stored_hash(password.view());
    stored_hash_ = config::secret{hash};
    config::wipe(hash);
    protocol::add_pcp_packet(output_, 'M', {});
}

conversation::state conversation::take(std::string_view bytes)
{
    input_ += bytes;
    std::size_t taken = 0;
    while (state_ != state::done && state_ != state::failed) {
        const auto next =
            protocol::next_pcp_packet(std::string_view{input_}.substr(taken), body_bytes_max);
        if (!next) {
            state_ = fail(invalid_response().what());
        } else if (!*next) {
            break;
        } else {
            state_ = on_packet(**next);
            taken += (*next)->size;
        }
    }
    input_.erase(0, taken);
    return state_;
}

conversation::state conversation::on_packet(const protocol::pcp_packet& packet)
{
    const auto letter = config::printable({&packet.type, 1});
    trace_ += fmt::format("DEBUG: recv: tos=\"{}\", len={}\n", letter, packet.size - 1);
    if (packet.type == 'E') return fail(error_text(packet.body));
    if (packet.type == 'N') {
        trace_ += "BACKEND " + error_text(packet.body);
        return state_;
    }
    if (state_ == state::awaiting_salt && packet.type == 'm') return on_salt(packet.body);
    if (state_ == state::awaiting_login_result && packet.type == 'r') return on_login(packet.body);
    if (state_ == state::wants_answer && packet.type == request_.answer)
        return on_response(packet.body);
    return fail(fmt::format("ERROR: invalid PCP packet type =\"{}\"", letter));
}

conversation::state conversation::on_salt(std::string_view salt)
{
    const auto digest = protocol::pcp_digest(stored_hash_.view(), user_, salt);
    if (digest.empty()) return fail(invalid_response().what());
    protocol::add_pcp_packet(output_, 'R', {user_, digest});
    return state::awaiting_login_result;
}

conversation::state conversation::on_login(std::string_view body)
{
    const auto login_status = body.substr(0, body.find('\0'));
    if (login_status != "AuthenticationOK")
        return fail(fmt::format("ERROR: authentication failed. reason=\"{}\"",
                                config::printable(login_status)));
    protocol::add_raw_pcp_packet(output_, request_.type, request_.body);
    trace_ +=
        fmt::format("DEBUG: send: tos=\"{}\", len={}\n", request_.type, request_.body.size() + 4);
    return state::wants_answer;
}

conversation::state conversation::on_response(std::string_view body)
{
    constexpr std::array row_tags{"NodeInfo", "ProcessInfo", "ProcessConfig", "Failover"};
    const auto tag = body.substr(0, body.find('\0'));
    const auto rest = body.substr(std::min(tag.size() + 1, body.size()));
    const bool is_last = tag == "CommandComplete";
    // Skip the row count, because CommandComplete ends the rows.
    if (tag == "ArraySize") return state::wants_answer;
    if (!is_last && !std::ranges::contains(row_tags, tag)) return fail(invalid_response().what());
    row_bytes_ += sizeof(std::string) + rest.size();
    if (row_bytes_ > answer_bytes_max) return fail(invalid_response().what());
    if (!is_last || !rest.empty()) rows_.emplace_back(rest);
    return is_last ? state::done : state::wants_answer;
}

conversation::state conversation::fail(std::string why)
{
    is_login_refused_ = state_ == state::awaiting_login_result;
    failure_ = std::move(why);
    return state::failed;
}

}  // namespace pgtorii::admin::pcp_client
