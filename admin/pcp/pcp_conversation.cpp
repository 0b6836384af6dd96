#include "admin/pcp/pcp_conversation.hpp"

#include "config/text/text.hpp"
#include "core/base/always_assert.hpp"
#include "ha/view/number_text.hpp"
#include "protocol/authentication.hpp"
#include "protocol/byte_reader.hpp"
#include "protocol/message.hpp"
#include "protocol/pcp_packet.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <cstring>
#include <utility>

namespace pgtorii::admin {

namespace {

/// The kind of argument that a command packet contains.
enum class argument : std::uint8_t { none, number, letter, promotion, setting };

struct command_form {
    char letter;
    argument what;
};

constexpr command_form command_forms[] = {
    {'A', argument::setting},   {'B', argument::none},      {'C', argument::number},
    {'D', argument::number},    {'d', argument::number},    {'F', argument::none},
    {'G', argument::none},      {'H', argument::number},    {'I', argument::number},
    {'J', argument::promotion}, {'j', argument::promotion}, {'K', argument::none},
    {'L', argument::none},      {'N', argument::none},      {'O', argument::number},
    {'P', argument::number},    {'S', argument::number},    {'T', argument::letter},
    {'t', argument::letter},    {'U', argument::none},      {'u', argument::none},
    {'V', argument::letter},    {'W', argument::number},    {'Y', argument::none},
    {'Z', argument::letter},    {'h', argument::setting},   {'i', argument::number},
    {'q', argument::number},
};

/// Accepts only a valid number. Pgpool-II reads any other text as 0, and would detach node 0.
bool read_number(std::string_view text, int& into)
{
    const auto number = ha::number_from<int>(text, 10);
    into = number.value_or(0);
    return number.has_value();
}

/// Returns false if `body` is not a valid argument of this kind.
bool read_argument(argument what, std::string_view body, pcp_request& into)
{
    const auto texts = protocol::pcp_strings(body);
    switch (what) {
    case argument::none: return true;
    case argument::letter:
        if (body.empty()) return false;
        into.option = body.front();
        return true;
    case argument::number:
        if (texts.empty()) return false;
        into.text = texts.front();
        return read_number(texts.front(), into.number);
    case argument::promotion: {
        // The format is the node ID, a space, a zero byte, and the option without a terminator.
        if (texts.empty()) return false;
        into.text = texts.front().substr(0, texts.front().find(' '));
        into.option = texts.size() > 1 && !texts[1].empty() ? texts[1].front() : 'n';
        return read_number(into.text, into.number);
    }
    case argument::setting:
        if (texts.size() < 2) return false;
        into.text = texts[0];
        into.value = texts[1];
        return true;
    }
    return false;
}

}  // namespace

void add_pcp_error(std::string& to, const ha::refusal& error)
{
    const auto severity = error.is_fatal ? "SFATAL" : "SERROR";
    const auto message = "M" + error.message;
    if (error.detail.empty()) {
        protocol::add_pcp_packet(to, 'E', {severity, "CXX000", message, ""});
    } else {
        protocol::add_pcp_packet(to, 'E', {severity, "CXX000", message, "D" + error.detail, ""});
    }
}

pcp_conversation::step pcp_conversation::next(std::string& input, std::string& out)
{
    const auto found = protocol::next_pcp_packet(input, protocol::pcp_request_body_bytes_max);
    if (found.has_error()) {
        const auto header = protocol::peek_header(protocol::as_byte_span(input));
        always_assert(header);
        return refuse(
            out, "invalid PCP packet",
            fmt::format("incorrect packet length ({})", static_cast<std::int32_t>(header->length)));
    }
    if (!*found) return step::wait;
    const auto packet = **found;
    const std::string body{packet.body};
    const auto letter = packet.type;
    input.erase(0, packet.size);
    switch (letter) {
    case 'M':
        salt_ = env_.make_salt();
        has_salt_ = true;
        protocol::add_raw_pcp_packet(out, 'm', {salt_.data(), salt_.size()});
        return step::answer;
    case 'R': return log_in(body, out);
    default: break;
    }
    if (!is_logged_in()) {
        return refuse(out, "authentication failed for new PCP connection",
                      "connection not authorized");
    }
    return letter == 'X' ? step::disconnect : read_command(letter, body, out);
}

pcp_conversation::step pcp_conversation::refuse(std::string& out, std::string message,
                                                std::string detail, step status)
{
    last_error_ = {.message = std::move(message), .detail = std::move(detail), .is_fatal = true};
    add_pcp_error(out, last_error_);
    return status;
}

pcp_conversation::step pcp_conversation::log_in(std::string_view body, std::string& out)
{
    constexpr auto mismatch_detail = "username and/or password does not match";
    const auto texts = protocol::pcp_strings(body);
    if (texts.size() < 2) {
        return refuse(out, "failed to authenticate PCP user",
                      "error while reading authentication packet");
    }
    if (!std::exchange(has_salt_, false))
        return refuse(out, "authentication failed", mismatch_detail);
    const auto known = env_.load_users();
    if (known.failure != 0) {
        return refuse(out, "failed to authenticate PCP user",
                      fmt::format("could not open {}. reason: {}", env_.users_file,
                                  std::strerror(known.failure)));
    }
    const auto user = texts[0];
    const auto answer = texts[1];
    const auto matches = [&](std::string_view hash) {
        const auto wanted = protocol::pcp_digest(hash, user, {salt_.data(), salt_.size()});
        return !wanted.empty() && protocol::equal_in_constant_time(wanted, answer);
    };
    if (user.empty() || !std::ranges::any_of(known.users.hashes_of(user), matches)) {
        return refuse(out, fmt::format("authentication failed for user \"{}\"", user),
                      mismatch_detail, step::deny);
    }
    user_ = user;
    protocol::add_pcp_packet(out, 'r', {"AuthenticationOK"});
    return step::answer;
}

pcp_conversation::step pcp_conversation::read_command(char letter, std::string_view body,
                                                      std::string& out)
{
    const auto* const form = std::ranges::find(command_forms, letter, &command_form::letter);
    if (form == std::end(command_forms)) {
        return refuse(
            out, "PCP processing request",
            fmt::format("unknown PCP packet type \"{}\"", config::printable({&letter, 1})));
    }
    request_ = {.letter = letter};
    if (!read_argument(form->what, body, request_)) {
        return refuse(out, "invalid PCP packet",
                      fmt::format("invalid argument for packet type \"{}\"",
                                  config::printable({&letter, 1})));
    }
    return step::command;
}

}  // namespace pgtorii::admin
