#include "core/session/send/effect_checks.hpp"

#include "core/session/analyze/named_statements.hpp"
#include "core/session/analyze/possible_effects.hpp"
#include "core/session/parts/internal_messages.hpp"
#include "routing/catalog/queries.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>

namespace pgtorii::core {

namespace {

/// Returns the statement names of the check for catalog changes and of the first query of the
/// session state check.
const std::array<std::string, 2>& check_names()
{
    static const std::array names{fmt::format("{}effects", catalog_statement_prefix),
                                  fmt::format("{}state", catalog_statement_prefix)};
    return names;
}

bool is_check_prepared(const server_link& link, const std::string& name)
{
    const auto entry = link.statements.find(name);
    return entry != link.statements.end() && entry->second.id == catalog_statement;
}

/// Returns a statement that fails unless those of `names` that were prepared are still pgtorii's.
std::string guard_sql(const server_link& link, std::span<const std::string> names,
                      bool limits_lock_waits)
{
    std::string sql = "SELECT 1";
    // The client may have committed, and must not wait for another session's lock on a catalog.
    if (limits_lock_waits) sql += ", pg_catalog.set_config('lock_timeout', '1s', true)";
    std::string condition;
    int count = 0;
    for (const auto& each : names) {
        if (is_check_prepared(link, each))
            condition +=
                fmt::format("{}pg_catalog.texteq(name, '{}')", count++ > 0 ? " OR " : "", each);
    }
    if (count == 0) return sql;
    return sql + fmt::format(", pg_catalog.int8div(1, pg_catalog.int8div(pg_catalog.count(*), {}))"
                             " FROM pg_catalog.pg_prepared_statement() WHERE NOT from_sql AND ({})",
                             count, condition);
}

void add_effect_check(internal_messages& out, const server_link& link,
                      std::span<const std::string> names, bool limits_lock_waits)
{
    out.run(guard_sql(link, names, limits_lock_waits));
    if (names.empty())
        out.run(routing::queries::effect_check);
    else
        out.run_prepared(names.front(), routing::queries::effect_check);
}

/// Returns true if a check for catalog changes will follow the current request. After known DDL it
/// does not.
bool expects_effect_check(session_state& session)
{
    const auto& work = session.work();
    const auto is_unknown = [&](const routing::query_facts_ptr& text) {
        return text && text.get() != work.request.plain_read &&
               possible_effects(session, text).catalog == routing::catalog_effect::unknown;
    };
    if (work.request.items.empty()) return is_unknown(work.request.facts);
    return work.request.has_message([&](const request_message& item) {
        return item.type == 'E' && item.statement && is_unknown(facts_run_by(*item.statement));
    });
}

}  // namespace

void send_checks(session_home& home, server_link& link, std::span<const std::string> state_queries,
                 check_options options)
{
    const auto names = std::span{check_names()}.first(!options.prepares       ? 0
                                                      : state_queries.empty() ? 1
                                                                              : 2);
    internal_messages out{home, link};
    add_effect_check(out, link, names, options.limits_lock_waits);
    // End the transaction, so that the state check does not see the local lock_timeout. No Sync is
    // used, because the check must be skipped after a timeout.
    if (options.limits_lock_waits && !state_queries.empty()) out.run("BEGIN").run("COMMIT");
    if (names.size() > 1) {
        out.run_prepared(names.back(), state_queries.front());
        state_queries = state_queries.subspan(1);
    }
    out.run_each(state_queries).sync().send();
}

bool may_prepare_checks(const session_record& record)
{
    return std::ranges::none_of(check_names(), [&record](const std::string& name) {
        return record.prepared.find(name) != nullptr;
    });
}

void forget_prepared_checks(server_link& link)
{
    for (const auto& each : check_names()) {
        if (is_check_prepared(link, each)) link.statements[each] = {};
    }
}

void queue_counter_baseline(session_state& session, server_link& link)
{
    if (!needs_effect_analysis(session.client, session.checkout) || !expects_effect_check(session))
        return;
    internal_messages out{session.home(), link, consumer::counter_baseline};
    if (link.catalog_counters.loses_reported_rows()) {
        // The backend sends a statistics report that is due after the next transaction. Let that be
        // an empty one.
        out.run("SELECT WHERE false").sync();
    }
    // Preparing the check here would show it to a request that lists prepared statements.
    const auto names =
        std::span{check_names()}.first(is_check_prepared(link, check_names().front()) ? 1 : 0);
    add_effect_check(out, link, names, !session.client.catalog().refuses_set_config);
    out.sync().queue();
}

}  // namespace pgtorii::core
