#include "core/session/request/client_stream.hpp"

#include "core/runtime/loop/worker.hpp"

#include <fmt/format.h>

namespace pgtorii::core {

std::size_t buffered_bytes_max(const config::settings& limits)
{
    return std::max(static_cast<std::size_t>(limits.analyze_bytes_max),
                    2 * runtime::worker::buffer_bytes);
}

std::size_t statement_bytes_max(const config::settings& limits)
{
    return static_cast<std::size_t>(
        std::max(limits.analyze_bytes_max, limits.long_statement_size_max));
}

std::size_t client_stream::wanted_bytes(std::size_t buffered, const config::settings& limits)
{
    auto limit = buffered_bytes_max(limits);
    if (buffered >= limit) limit += statement_bytes_max(limits);  // for a long Parse
    return std::min(std::max(2 * buffered, runtime::worker::buffer_bytes), limit);
}

client_stream::step client_stream::next(std::span<const std::byte> buffered,
                                        const config::settings& limits, bool is_in_request)
{
    using enum step::kind;
    always_assert(streaming_ == 0);
    if (const auto count = take_dropped(buffered.size()))
        return {.what = step::kind::drop, .bytes = count};
    const auto header = protocol::peek_header(buffered);
    if (!header) return {.what = wait, .bytes = buffered.size() + 1};
    if (check_message_size(*header, limits.message_size_max)) return {.what = refuse};
    const auto total = header->total();
    const auto drop_message = [&]() -> step {
        this->drop(total);
        return {.what = step::kind::drop, .bytes = take_dropped(buffered.size())};
    };
    if (header->type == 'X')
        return {.what = serve, .found = {.type = request_framing::kind::terminate}};
    if (drops_until_sync_) {
        if (header->type != 'S') return drop_message();
        drops_until_sync_ = false;
        return {.what = answer, .bytes = total};
    }
    switch (header->type) {
    case 'Q': {
        if (buffered.size() >= total)
            return {.what = serve, .found = {.type = request_framing::kind::query, .bytes = total}};
        const auto whole_max = statement_bytes_max(limits) + 6;
        const auto wanted = total > whole_max ? std::min(total, head_bytes_max) : total;
        if (buffered.size() < wanted) return {.what = wait, .bytes = wanted};
        return {.what = serve,
                .found = {.type = request_framing::kind::query,
                          .bytes = buffered.size(),
                          .is_whole = false}};
    }
    case 'd':
    case 'c':
    case 'f': return drop_message();  // the rest of a COPY that has failed; PostgreSQL drops it too
    case 'p': return {.what = refuse};
    default: break;
    }
    const auto found = next_extended(buffered, limits, is_in_request);
    if (found.type != request_framing::kind::none) return {.what = serve, .found = found};
    return {.what = wait, .bytes = wanted_bytes(buffered.size(), limits)};
}

constexpr bool is_extended_message(char type)
{
    switch (type) {
    case 'P':
    case 'B':
    case 'D':
    case 'E':
    case 'C':
    case 'H':
    case 'S':
    case 'F': return true;
    default: return false;
    }
}

/// Returns the messages up to a Sync or a Flush. A request that exceeds the buffer limit is
/// streamed to the primary.
request_framing client_stream::next_extended(std::span<const std::byte> buffered,
                                             const config::settings& limits, bool is_in_request)
{
    const auto is_refused = [&limits](protocol::frame_header header) {
        return static_cast<bool>(check_message_size(header, limits.message_size_max));
    };
    const auto whole_max = buffered_bytes_max(limits);
    const bool has_client_paused = std::exchange(has_client_paused_, false);
    std::size_t at = std::exchange(scanned_, 0U);
    bool is_broken = false;
    // One long Parse does not count against the limit. The next scan has to find it again.
    std::size_t long_bytes = 0;
    std::size_t long_at = 0;
    while (const auto header = protocol::peek_header(buffered.subspan(at))) {
        is_broken = is_refused(*header);  // reported when it becomes the first message
        if (is_broken) break;
        // A Query inside an extended request is analyzed only when it is complete.
        const bool is_partial_query = header->type == 'Q' && at == 0 &&
                                      buffered.size() < header->total() &&
                                      header->total() <= whole_max;
        if (is_partial_query) break;
        if (!is_extended_message(header->type))
            return {.type = request_framing::kind::extended,
                    .bytes = at,
                    .is_whole = false,
                    .has_end = false};
        if (header->total() > whole_max && header->type == 'P' && long_bytes == 0 &&
            header->total() <= static_cast<std::size_t>(limits.long_statement_size_max)) {
            long_bytes = header->total();
            long_at = at;
        }
        if (buffered.size() - at < header->total()) break;
        at += header->total();
        if (header->type != 'S' && header->type != 'F' && header->type != 'H') continue;
        const bool is_call = header->type == 'F' && at == header->total() && !is_in_request;
        return {.type = is_call ? request_framing::kind::function_call
                                : request_framing::kind::extended,
                .bytes = at,
                .has_end = header->type != 'H'};
    }
    if (has_client_paused && at > 0 && at == buffered.size())
        return {.type = request_framing::kind::extended, .bytes = at, .has_end = false};
    if (is_broken || buffered.size() >= whole_max + long_bytes)
        return {.type = request_framing::kind::extended,
                .bytes = at,
                .is_whole = false,
                .has_end = false};
    scanned_ = static_cast<std::uint32_t>(long_bytes > 0 ? long_at : at);
    return {};
}

idle_limit idle_limit_of(const config::settings& settings, bool in_transaction,
                         config::pool_mode mode)
{
    const bool is_exempt =
        settings.definition && (in_transaction || mode == config::pool_mode::session);
    const auto client = is_exempt ? std::chrono::seconds{0} : settings.client_idle_limit;
    const auto transaction =
        in_transaction ? settings.idle_in_transaction_timeout : std::chrono::seconds{0};
    const bool has_client = client.count() > 0;
    const bool has_transaction = transaction.count() > 0;
    if (has_transaction && (!has_client || transaction <= client)) {
        return {idle_limit::kind::transaction, transaction};
    }
    if (has_client) return {idle_limit::kind::client, client};
    return {};
}

protocol::pg_error idle_limit_error(const idle_limit& limit)
{
    if (limit.what == idle_limit::kind::transaction) {
        return {.severity = "FATAL",
                .sqlstate = "25P03",
                .message = "terminating connection due to idle-in-transaction timeout"};
    }
    return {.severity = "FATAL",
            .sqlstate = "57000",
            .message = "unable to read data",
            .detail = fmt::format("child connection forced to terminate due to "
                                  "client_idle_limit{}:{} is reached",
                                  limit.what == idle_limit::kind::recovery ? "_in_recovery" : "",
                                  limit.length.count())};
}

error_code check_message_size(protocol::frame_header header, std::int64_t length_max)
{
    if (!protocol::is_possible(protocol::client_lengths, header))
        return protocol::check_client_header(header);
    if (header.length > length_max) return protocol::errc::length_too_big;
    return {};
}

bool has_other_idle_limits(const config::settings& before, const config::settings& after)
{
    return before.client_idle_limit != after.client_idle_limit ||
           before.idle_in_transaction_timeout != after.idle_in_transaction_timeout;
}

}  // namespace pgtorii::core
