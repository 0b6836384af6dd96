#include "core/session/request/session_limits.hpp"

#include <fmt/format.h>

namespace pgtorii::core {

idle_limit idle_limit_of(const config::settings& settings, bool in_transaction)
{
    const auto client = settings.client_idle_limit;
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
