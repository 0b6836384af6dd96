// Fuzzes the messages that a client sends after its login. The first byte chooses how the stream is
// split into pieces, and the second one the options below.

#include "config/load/load.hpp"
#include "core/session/request/client_stream.hpp"
#include "protocol/client_messages.hpp"
#include "protocol/writer.hpp"
#include "test/fuzz/pieces.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string_view>
#include <vector>

using namespace pgtorii;
using namespace pgtorii::fuzz;
using namespace pgtorii::protocol;
using core::client_stream;
using core::request_framing;
using step_kind = client_stream::step::kind;

namespace {

constexpr std::uint8_t option_small_messages = 1;  // message_size_max is low
constexpr std::uint8_t option_segments_fail = 2;   // the rest of the request is dropped
constexpr std::uint8_t option_long_stream = 4;     // the stream exceeds the request buffer

struct event {
    step_kind what = step_kind::wait;
    std::size_t begin = 0;
    std::size_t size = 0;
    request_framing::kind type = request_framing::kind::none;
    bool has_end = true;
    friend bool operator==(const event&, const event&) = default;
};

struct event_log {
    std::vector<event> events;
    /// The events stop before a message or request that was too long to be buffered. Whether that
    /// is noticed depends on how the stream was split.
    bool is_truncated = false;
};

/// Checks that a request consists of complete, permitted messages, and that only the last one ends
/// it.
void check_request(const request_framing& found, bytes rest, const config::settings& limits)
{
    const std::string_view types = found.type == request_framing::kind::query ? "Q"
                                   : found.type == request_framing::kind::function_call
                                       ? "F"
                                       : "PBDECHSF";
    char last = 0;
    while (!rest.empty()) {
        require(last != 'S' && last != 'H' && last != 'F' && last != 'Q');
        const auto header = peek_header(rest);
        require(header && !check_client_header(*header) && header->total() <= rest.size());
        require(header->length <= limits.message_size_max &&
                types.find(header->type) != types.npos);
        last = header->type;
        rest = rest.subspan(header->total());
    }
    require(found.has_end == (last == 'S' || last == 'F' || last == 'Q'));
    require(found.is_whole == (found.has_end || last == 'H'));
}

event_log split_into_requests(bytes all, const std::vector<bytes>& pieces,
                              const config::settings& limits, bool segments_fail)
{
    event_log seen;
    client_stream stream;
    auto piece = pieces.begin();
    std::size_t begin = 0;
    std::size_t end = 0;
    std::size_t drop_end = 0;  // where the message that is being dropped ends
    bool is_in_request = false;
    for (;;) {
        const auto present = all.subspan(begin, end - begin);
        const auto next = stream.next(present, limits, is_in_request);
        const auto& found = next.found;
        if (next.what == step_kind::wait) {
            require(next.bytes > present.size());
            require(present.size() < core::buffered_bytes_max(limits));
            if (piece != pieces.end()) {
                end += piece++->size();
                continue;
            }
            seen.events.push_back({.begin = begin});
            return seen;
        }
        if (next.what == step_kind::drop) {
            if (begin >= drop_end) {
                const auto header = peek_header(present);
                require(header && header->type != 'S' && header->type != 'X');
                require(stream.drops_until_sync() || header->type == 'd' || header->type == 'c' ||
                        header->type == 'f');
                drop_end = begin + header->total();
            }
            require(next.bytes == std::min(end, drop_end) - begin);
            begin += next.bytes;
            continue;
        }
        require(begin >= drop_end);
        const bool is_served = next.what == step_kind::serve;
        const auto size = is_served ? found.bytes : next.bytes;
        require(size <= present.size());
        if (is_served && !found.is_whole) {
            seen.is_truncated = found.type == request_framing::kind::query ||
                                present.size() >= core::buffered_bytes_max(limits);
            if (seen.is_truncated) return seen;
        }
        seen.events.push_back({next.what, begin, size, found.type, found.has_end});
        if (next.what == step_kind::refuse || found.type == request_framing::kind::terminate)
            return seen;
        require(size > 0);
        if (is_served)
            check_request(found, present.first(size), limits);
        else
            require(std::ranges::equal(present.first(size), message_buffer{}.sync().bytes()));
        begin += size;
        is_in_request = !found.has_end;
        if (is_in_request && segments_fail) stream.drop_until_sync();
    }
}

/// Parses a message body. If it is accepted, checks that one byte less or more is rejected.
template <class Read>
auto read_exactly(Read read, bytes body)
{
    auto found = read(body);
    if (found) {
        require(!read(copy_of(body.first(body.size() - 1))));
        auto longer = copy_of(body);
        longer.emplace_back();
        require(!read(longer));
    }
    return found;
}

void check_bind(bytes body)
{
    const auto bound = read_exactly(read_bind, body);
    const auto names = read_bind_names(body);
    require(names || !bound);
    if (!bound) return;
    require(names->portal == bound->portal && names->statement == bound->statement);
    const auto size = bound->portal.size() + bound->statement.size() + 2;
    require(std::ranges::equal(bound->rest, body.subspan(size)));
    require(read_bind_names(copy_of(body.first(size))).has_value());
    require(!read_bind_names(copy_of(body.first(size - 1))));
}

/// Checks that a parsed message is encoded as the same bytes.
void check_message(const message_view& message)
{
    const auto body = copy_of(message.body);
    message_buffer encoded;
    switch (message.type) {
    case 'P':
        if (const auto parse = read_exactly(read_parse, body)) {
            std::vector<std::uint32_t> types(parse->type_count);
            for (std::size_t i = 0; i < types.size(); ++i) types[i] = parse->type(i);
            encoded.parse(parse->statement, parse->query, types);
        }
        break;
    case 'D':
        if (const auto target = read_exactly(read_describe, body))
            target->kind == 'S' ? encoded.describe_statement(target->name)
                                : encoded.describe_portal(target->name);
        break;
    case 'C':
        if (const auto target = read_exactly(read_close, body))
            target->kind == 'S' ? encoded.close_statement(target->name)
                                : encoded.close_portal(target->name);
        break;
    case 'E':
        if (const auto execute = read_exactly(read_execute, body))
            encoded.execute(execute->portal, execute->row_count_max);
        break;
    case 'F':
        if (const auto call = read_exactly(read_function_call, body))
            require(call->function_oid == read_uint32(body.data()));
        break;
    case 'B': check_bind(body); break;
    default: break;
    }
    require(encoded.is_empty() || std::ranges::equal(encoded.bytes(), message.whole));
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size)
{
    if (size < 2) return 0;
    static auto limits = config::load_text("pgpool.conf", {}).values;
    const auto options = data[1];
    limits.analyze_bytes_max = 1024;
    limits.long_statement_size_max = 0;
    limits.message_size_max = options & option_small_messages ? 100 : message_length_max;

    auto all = copy_of(std::as_bytes(std::span{data, size}).subspan(2));
    for (bytes rest = all; const auto header = peek_header(rest);) {
        if (check_client_header(*header)) break;
        const auto message = whole_message(rest);
        if (!message) break;
        check_message(*message);
        rest = rest.subspan(message->whole.size());
    }

    if (options & option_long_stream) all.resize(all.size() + core::buffered_bytes_max(limits));
    const bool segments_fail = (options & option_segments_fail) != 0;
    auto at_once = split_into_requests(all, {all}, limits, segments_fail);
    auto in_pieces = split_into_requests(all, pieces_of(all, data[0]), limits, segments_fail);
    if (at_once.is_truncated || in_pieces.is_truncated) {
        const auto common = std::min(at_once.events.size(), in_pieces.events.size());
        at_once.events.resize(common);
        in_pieces.events.resize(common);
    }
    require(at_once.events == in_pieces.events);
    return 0;
}
