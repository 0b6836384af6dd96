#include "core/session/replies/primary_identity.hpp"

#include "core/session/replies/internal_query.hpp"

#include <fmt/format.h>

namespace pgtorii::core {

std::optional<primary_run> read_primary_run(session_state& session, const server_link& link,
                                            const query_result& result)
{
    auto run = result ? primary_run::read(result.value()) : std::nullopt;
    if (!run) return run;
    run->node = link.node();
    run->number = session.cluster().runs.number_of(*run);
    return run;
}

runtime::task<bool> query_primary_run(session_state& session, server_link& link)
{
    const auto result = co_await run_internal(session, link, primary_run::sql());
    if (link.is_broken()) co_return false;
    const auto now = session.now();
    const auto run = read_primary_run(session, link, result);
    if (run && run->allows_marks) {
        link.run = std::make_unique<primary_run>(*run);
        link.run_seen_at = now;
        co_return true;
    }
    constexpr std::chrono::minutes retry_interval{1};
    link.next_run_query_at = now + retry_interval;
    auto& next_warning = session.cluster().next_run_warning_at;
    if (now >= next_warning) {
        next_warning = now + retry_interval;
        session.client.write_log(
            config::message_level::warning,
            {.message = fmt::format("cannot resolve commits in database \"{}\" on server {}",
                                    session.client.database(), link.node()),
             .detail = run ? "PUBLIC needs the EXECUTE privilege on pg_logical_emit_message() and "
                             "txid_current_if_assigned()."
                       : result ? result.value()
                                : session.work().internal.error_message()});
    }
    session.work().internal.take_error();
    co_return true;
}

}  // namespace pgtorii::core
