#include "core/session/checkout/earlier_snapshot.hpp"

#include "core/session/failure/connection_loss.hpp"
#include "core/session/parts/internal_messages.hpp"

namespace pgtorii::core {

bool changes_characteristics(const routing::statement_facts& statement)
{
    using enum routing::statement_kind;
    return statement.kind == set_transaction || statement.kind == begin ||
           (statement.kind == set && routing::is_transaction_setting(statement.name));
}

bool needs_earlier_snapshot(const session_record& record, const transaction& transaction,
                            const routing::query_facts& text)
{
    if (!transaction.has_read_elsewhere() || transaction.has_snapshot() ||
        record.tracker.unit_ends_transaction())
        return false;
    for (const auto& each : text.statements) {
        if (ends_transaction(each)) break;
        if (changes_characteristics(each) || each.kind == routing::statement_kind::unparsed)
            return true;
    }
    return false;
}

void take_snapshot_in_request(session_home& home, server_link& primary)
{
    internal_messages{home, primary}.only_parse("SELECT 1").send();
}

}  // namespace pgtorii::core
