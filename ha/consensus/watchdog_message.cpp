#include "ha/consensus/watchdog_message.hpp"

#include "core/base/always_assert.hpp"
#include "ha/consensus/watchdog_node_list.hpp"

#include <algorithm>
#include <bit>
#include <cstring>
#include <type_traits>
#include <utility>

namespace pgtorii::ha {
namespace {

using namespace std::chrono_literals;

constexpr std::uint32_t magic = 0x70677431;  // "pgt1"; the last character is the format version
constexpr std::size_t report_count_max = agreed_state::server_count_max;

/// Serializes values in little-endian byte order.
class writer {
public:
    template <class Number>
    void put(Number value)
    {
        if constexpr (std::is_enum_v<Number>) {
            put(std::to_underlying(value));
        } else if constexpr (std::is_same_v<Number, bool>) {
            put(static_cast<std::uint8_t>(value));
        } else {
            static_assert(std::endian::native == std::endian::little);
            const auto* const bytes = reinterpret_cast<const std::byte*>(&value);
            out_.insert(out_.end(), bytes, bytes + sizeof value);
        }
    }
    void put(clock::time_point when) { put(when.time_since_epoch()); }
    void put(clock::duration length) { put(static_cast<std::int64_t>(length.count())); }
    void put(state_id id)
    {
        put(id.term);
        put(id.number);
    }
    void put(std::string_view text)
    {
        put(static_cast<std::uint32_t>(text.size()));
        const auto* const bytes = reinterpret_cast<const std::byte*>(text.data());
        out_.insert(out_.end(), bytes, bytes + text.size());
    }
    void put(const std::optional<agreed_state>& state)
    {
        put(state ? std::string_view{text_of(*state)} : std::string_view{});
    }
    std::vector<std::byte> take() { return std::move(out_); }

private:
    std::vector<std::byte> out_ = [] {
        std::vector<std::byte> bytes;
        bytes.reserve(256);
        return bytes;
    }();
};

/// Parses the output of `writer`. After the first error, reads return defaults and cause() is set.
class reader {
public:
    explicit reader(std::span<const std::byte> input) : rest_(input) {}

    std::string_view cause() const { return cause_; }
    void fail(std::string_view cause)
    {
        if (cause_.empty()) cause_ = cause;
        rest_ = {};
    }
    std::size_t left() const { return rest_.size(); }

    template <class Number>
    Number number(std::string_view name)
    {
        Number value{};
        if (rest_.size() < sizeof value) {
            fail(name);
            return value;
        }
        std::memcpy(&value, rest_.data(), sizeof value);
        rest_ = rest_.subspan(sizeof value);
        return value;
    }
    bool flag(std::string_view name)
    {
        const auto value = number<std::uint8_t>(name);
        if (value > 1) fail(name);
        return value == 1;
    }
    template <class Enum>
    Enum enumerator(std::string_view name, Enum last)
    {
        const auto value = number<std::underlying_type_t<Enum>>(name);
        if (value > std::to_underlying(last)) fail(name);
        return cause_.empty() ? static_cast<Enum>(value) : Enum{};
    }
    int bounded_int(std::string_view name, int minimum, int maximum)
    {
        const auto value = number<std::int32_t>(name);
        if (value < minimum || value > maximum) fail(name);
        return cause_.empty() ? value : minimum;
    }
    clock::time_point time(std::string_view name) { return clock::time_point{length(name)}; }
    clock::duration length(std::string_view name)
    {
        const auto value = number<std::int64_t>(name);
        if (value < 0) fail(name);  // also keeps subtractions from overflowing
        return clock::duration{cause_.empty() ? value : 0};
    }
    state_id id(std::string_view name)
    {
        const auto term = number<std::uint64_t>(name);
        return {term, number<std::uint64_t>(name)};
    }
    std::string_view text(std::string_view name, std::size_t maximum)
    {
        const auto size = number<std::uint32_t>(name);
        if (size > std::min(maximum, rest_.size())) fail(name);
        if (!cause_.empty()) return {};
        const std::string_view found{reinterpret_cast<const char*>(rest_.data()), size};
        rest_ = rest_.subspan(size);
        return found;
    }
    std::optional<agreed_state> state()
    {
        auto lines = text("cluster state is too long or truncated", agreed_state::total_bytes_max);
        if (lines.empty()) return std::nullopt;
        auto found = take_agreed_state(lines);
        if (!found || !lines.empty()) fail("malformed cluster state");
        return found;
    }

private:
    std::span<const std::byte> rest_;
    std::string_view cause_;
};

using message = watchdog_message;
constexpr std::string_view bad_election_request = "malformed election request";
constexpr std::string_view bad_answer = "malformed election response";
constexpr std::string_view bad_heartbeat = "malformed heartbeat";
constexpr std::string_view bad_report = "malformed server report";
constexpr std::string_view bad_proposal = "malformed proposal";
constexpr std::string_view bad_status = "malformed node status";
constexpr std::string_view bad_succession = "malformed leader handover";
constexpr std::string_view bad_command = "malformed cluster-wide command";

void put_set(writer& out, server_set which)
{
    const server_set low{~std::uint64_t{0}};
    out.put(std::uint64_t{(which & low).to_ullong()});
    out.put(std::uint64_t{(which >> 64).to_ullong()});
}
server_set take_set(reader& in, std::string_view name)
{
    const server_set low{in.number<std::uint64_t>(name)};
    return low | server_set{in.number<std::uint64_t>(name)} << 64;
}

// Each message type has a put() and a take(), which must handle the same fields in the same order.

void put(writer& out, const message::election_request& body)
{
    out.put(body.what);
    out.put(body.asked_at);
    out.put(body.newest);
    out.put(body.released_term);
}
void take(reader& in, message::election_request& body)
{
    body.what = in.enumerator(bad_election_request, message::election_request::kind::vote);
    body.asked_at = in.time(bad_election_request);
    body.newest = in.id(bad_election_request);
    body.released_term = in.number<std::uint64_t>(bad_election_request);
}

void put(writer& out, const message::answer& body)
{
    out.put(body.to);
    out.put(body.asked_at);
    out.put(body.is_granted);
    out.put(body.state);
}
void take(reader& in, message::answer& body)
{
    body.to = in.enumerator(bad_answer, message::election_request::kind::vote);
    body.asked_at = in.time(bad_answer);
    body.is_granted = in.flag(bad_answer);
    body.state = in.state();
}

void put(writer& out, const message::heartbeat& body)
{
    out.put(body.sent_at);
    out.put(body.agreed);
    out.put(body.grant_length);
    out.put(body.grant_asked_at);
    out.put(body.grant_epoch);
    out.put(body.is_closed);
    put_set(out, body.unreachable_servers);
    out.put(body.state);
}
void take(reader& in, message::heartbeat& body)
{
    body.sent_at = in.time(bad_heartbeat);
    body.agreed = in.id(bad_heartbeat);
    body.grant_length = in.length(bad_heartbeat);
    body.grant_asked_at = in.time(bad_heartbeat);
    body.grant_epoch = in.number<std::uint64_t>(bad_heartbeat);
    body.is_closed = in.flag(bad_heartbeat);
    body.unreachable_servers = take_set(in, bad_heartbeat);
    body.state = in.state();
}

void put(writer& out, const message::heartbeat_answer& body)
{
    out.put(body.sent_at);
    out.put(body.on_disk);
    out.put(body.is_voter);
    out.put(body.has_grant);
    out.put(body.grant_asked_at);
    always_assert(body.reports.size() <= report_count_max);
    out.put(static_cast<std::uint32_t>(body.reports.size()));
    for (const auto& each : body.reports) {
        out.put(static_cast<std::int32_t>(each.node));
        out.put(each.found);
        out.put(each.failure_count);
        out.put(clock::duration{each.age});
    }
}
void take(reader& in, message::heartbeat_answer& body)
{
    body.sent_at = in.time(bad_answer);
    body.on_disk = in.id(bad_answer);
    body.is_voter = in.flag(bad_answer);
    body.has_grant = in.flag(bad_answer);
    body.grant_asked_at = in.time(bad_answer);
    const auto count = in.number<std::uint32_t>(bad_report);
    if (count > report_count_max) return in.fail(bad_report);
    for (std::uint32_t i = 0; i < count && in.cause().empty(); ++i) {
        server_report each;
        each.node = in.bounded_int(bad_report, 0, report_count_max - 1);
        each.found = in.enumerator(bad_report, server_report::reachability::unreachable);
        each.failure_count = in.number<std::uint32_t>(bad_report);
        each.age = std::chrono::duration_cast<std::chrono::milliseconds>(in.length(bad_report));
        body.reports.push_back(each);
    }
}

void put(writer&, const message::handover&) {}
void take(reader&, message::handover&) {}

void put(writer& out, const message::proposal_request& body)
{
    out.put(body.number);
    out.put(body.wanted.what);
    out.put(static_cast<std::int32_t>(body.wanted.node));
    out.put(body.wanted.is_forced);
}
void take(reader& in, message::proposal_request& body)
{
    body.number = in.number<std::uint64_t>(bad_proposal);
    body.wanted.what = in.enumerator(bad_proposal, proposal::kind::adopt_slot);
    body.wanted.node = in.bounded_int(bad_proposal, -1, report_count_max - 1);
    body.wanted.is_forced = in.flag(bad_proposal);
}

void put(writer& out, const message::proposal_answer& body)
{
    out.put(body.number);
    out.put(std::string_view{body.refusal}.substr(0, message::refusal_bytes_max));
}
void take(reader& in, message::proposal_answer& body)
{
    body.number = in.number<std::uint64_t>(bad_proposal);
    body.refusal = in.text(bad_proposal, message::refusal_bytes_max);
}

void put(writer&, const message::shutdown_notice&) {}
void take(reader&, message::shutdown_notice&) {}

void put(writer& out, const message::order& body)
{
    out.put(body.number);
    out.put(body.what);
}
void take(reader& in, message::order& body)
{
    body.number = in.number<std::uint64_t>(bad_command);
    body.what = in.enumerator(bad_command, cluster_command::stop_immediate);
}

void put(writer& out, const message::order_answer& body)
{
    out.put(body.number);
    out.put(std::string_view{body.refusal}.substr(0, message::refusal_bytes_max));
}
void take(reader& in, message::order_answer& body)
{
    body.number = in.number<std::uint64_t>(bad_command);
    body.refusal = in.text(bad_command, message::refusal_bytes_max);
}

void put(writer&, const message::drained_notice&) {}
void take(reader&, message::drained_notice&) {}

void put(writer& out, const message::status& body)
{
    out.put(body.can_vote);
    out.put(body.can_lead);
    put_set(out, body.unreachable);
    out.put(body.vip_failure_age.has_value());
    if (body.vip_failure_age) out.put(*body.vip_failure_age);
    if (body.state != availability::serving) out.put(body.state);
}
void take(reader& in, message::status& body)
{
    body.can_vote = in.flag(bad_status);
    body.can_lead = in.flag(bad_status);
    body.unreachable = take_set(in, bad_status);
    if (in.flag(bad_status)) body.vip_failure_age = in.length(bad_status);
    if (in.left() == 0) return;
    body.state = in.enumerator(bad_status, availability::stopping);
    if (body.state == availability::serving) in.fail("unexpected data after end of message");
}

void put(writer& out, const message::succession& body)
{
    put_set(out, body.holders);
    out.put(body.grant_length);
}
void take(reader& in, message::succession& body)
{
    body.holders = take_set(in, bad_succession);
    body.grant_length = in.length(bad_succession);
}

/// Reads the alternative of the body that has this index in the variant.
template <std::size_t... Index>
message::body take_body(reader& in, std::size_t index, std::index_sequence<Index...>)
{
    message::body body;
    const bool is_known = ((index == Index && (take(in, body.emplace<Index>()), true)) || ...);
    if (!is_known) in.fail("unknown message type");
    return body;
}

}  // namespace

watchdog_message without_availability(watchdog_message message)
{
    if (auto* const status = std::get_if<watchdog_message::status>(&message.content)) {
        status->can_lead = status->can_lead && status->state == availability::serving;
        status->state = availability::serving;
    }
    return message;
}

std::vector<std::byte> encode(const watchdog_message& message)
{
    writer out;
    out.put(magic);
    out.put(static_cast<std::int32_t>(message.from));
    out.put(static_cast<std::int32_t>(message.to));
    out.put(message.cluster);
    out.put(message.members);
    out.put(message.term);
    out.put(static_cast<std::int32_t>(message.priority));
    out.put(message.memory);
    out.put(message.is_witness);
    out.put(static_cast<std::uint8_t>(message.content.index()));
    std::visit([&out](const auto& body) { put(out, body); }, message.content);
    auto bytes = out.take();
    always_assert(bytes.size() <= watchdog_message::bytes_max);
    return bytes;
}

boost::system::result<watchdog_message, decode_error>
decode_watchdog_message(std::span<const std::byte> input)
{
    constexpr std::string_view bad_header = "malformed message header";
    constexpr int id_max = static_cast<int>(watchdog_node_count_max) - 1;
    if (input.size() > watchdog_message::bytes_max) return decode_error{"message is too long"};
    reader in{input};
    if (in.number<std::uint32_t>("message is truncated") != magic)
        in.fail("unrecognized message format or version");
    watchdog_message found;
    found.from = in.bounded_int(bad_header, 0, id_max);
    found.to = in.bounded_int(bad_header, 0, id_max);
    found.cluster = in.number<std::uint64_t>(bad_header);
    found.members = in.number<std::uint64_t>(bad_header);
    found.term = in.number<std::uint64_t>(bad_header);
    if (found.term > term_max) in.fail(bad_header);
    found.priority = in.number<std::int32_t>(bad_header);
    found.memory = in.enumerator(bad_header, file_condition::lost);
    found.is_witness = in.flag(bad_header);
    const auto index = in.number<std::uint8_t>(bad_header);
    constexpr auto all = std::make_index_sequence<std::variant_size_v<watchdog_message::body>>{};
    found.content = take_body(in, index, all);
    if (in.left() > 0) in.fail("unexpected data after end of message");
    if (!in.cause().empty()) return decode_error{in.cause()};
    return found;
}

}  // namespace pgtorii::ha
