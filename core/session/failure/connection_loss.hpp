#pragma once

#include "core/runtime/task.hpp"
#include "core/session/parts/stage_parts.hpp"

#include <chrono>
#include <optional>

namespace pgtorii::core {

// The loss of a server: what becomes of the statement that was under way there, and of its
// transaction.

/// So long a server that has ended a connection may take to show that it ends itself.
inline constexpr std::chrono::milliseconds node_status_wait{500};
inline bool ends_transaction(const routing::statement_facts& facts)
{
    return facts.kind == routing::statement_kind::commit ||
           facts.kind == routing::statement_kind::rollback ||
           facts.kind == routing::statement_kind::prepare_transaction;
}
/// A server that shuts down ends its connections in the words of an administrator's
/// pg_terminate_backend(). Whether it is down, or lets nobody in, shows within a moment.
runtime::task<bool> is_gone(client& client, lease& lease, int node);
/// Without it the session would go on as if nothing had happened.
protocol::pg_error state_lost_error(const lease& lease, const pinning& pinning, int node);
/// The transaction has gone with its server. `untold`: see transaction::lose.
void lose_transaction(loss_parts session, std::optional<int> untold = {});
/// The client has been told an error, and its transaction has to fail with that. One whose server
/// is lost has. False: nobody knows.
runtime::task<bool> fail_for_certain(loss_parts session);
/// The client has been told an error of ours, which fails its transaction as one of a server would.
runtime::task<> fail_own_transaction(loss_parts session);
/// The statement at hand, if it is a text of its own and does nothing but end a transaction.
const routing::statement_facts* plain_end(const unit_at_work& work);
/// The link at work is gone. Tells the client what that means; false: the session is over.
runtime::task<bool> lose_link(connection_parts session, server_link& link);

}  // namespace pgtorii::core
