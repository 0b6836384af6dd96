#include "core/session/finish/catalog_checks.hpp"

#include "core/session/analyze/verdicts.hpp"
#include "core/session/cache/invalidation.hpp"
#include "core/session/parts/internal_messages.hpp"
#include "core/session/replies/internal_query.hpp"
#include "routing/catalog/catalog_stamp.hpp"

#include <utility>

namespace pgtorii::core {

using runtime::task;

namespace {

/// A Query would end the client's unnamed statement, which may be too long to be made again.
task<bool> ask_beside_client(query_parts session, server_link& link, std::string_view sql)
{
    auto& refuses_limit = session.client().catalog().refuses_set_config;
    // The client has committed, and must not wait for somebody's lock on a catalog.
    for (bool has_limit = !refuses_limit;; has_limit = false) {
        if (has_limit)
            run_within(session.home(), link,
                       "SELECT pg_catalog.set_config('lock_timeout', '1s', true)", internal_tag);
        run_within(session.home(), link, sql, internal_tag);
        send_internal_sync(session.home(), link);
        if (co_await finish_internal(session, link)) {
            if (!has_limit) refuses_limit = true;
            co_return true;
        }
        const auto& error = session.work().own.error;
        if (!has_limit || !error || error->sqlstate != "42501") co_return false;
    }
}

/// Whether the catalog has changed, or may have; then its facts are void already.
task<bool> compare_stamp(query_parts session, server_link& link, std::string counters)
{
    using finding = database_catalog::finding;
    auto& catalog = session.client().catalog();
    if (catalog.has_counters(counters)) co_return false;
    const auto asked = catalog.begin_check(session.home().loop.now());
    const auto& sql = routing::stamp_sql(session.cluster().cache != nullptr);
    if (!co_await ask_beside_client(session, link, sql)) {
        catalog.doubt();
        co_return true;
    }
    const auto found = catalog.end_check(asked, session.work().own.value,
                                         session.client().settings->catalog_check_interval);
    if (found != finding::outdated) catalog.keep_counters(std::move(counters));
    co_return found == finding::changed || found == finding::first;
}

}  // namespace

task<> check_catalog(loss_parts session, server_link* link)
{
    auto& doubts = session.doubts();
    session.work().now.begin_catalog_check();
    std::optional<routing::aftermath> said;
    if (link && co_await ask_beside_client(session, *link, routing::aftermath::sql()))
        said = routing::aftermath::read(session.work().own.value);
    if (said && std::exchange(doubts.of_namespace, false)) note_namespace(session, *said);
    if (said) doubts.has_temporary = said->has_temporary;
    if (std::exchange(doubts.of_catalog, false)) {
        if (!said) session.client().catalog().doubt();
        if (!said || co_await compare_stamp(session, *link, std::move(said->counters)))
            co_await note_catalog_written(session);
    }
    end_writes(session.client(), doubts, session.caching());
    session.home().replies.ready_for_query(session.transaction().status());
    session.client().send_replies();
}

}  // namespace pgtorii::core
