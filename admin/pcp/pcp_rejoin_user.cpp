#include "admin/pcp/pcp_rejoin_user.hpp"

#include "admin/pcp/pcp_answers.hpp"
#include "admin/pcp/pcp_commands.hpp"

#include <fmt/format.h>

namespace pgtorii::admin {
namespace {

bool is_read_by_rejoin(std::string_view parameter)
{
    return parameter == "synchronous_mode" || parameter.starts_with("backend_hostname") ||
           parameter.starts_with("backend_port") ||
           parameter.starts_with("backend_application_name");
}

}  // namespace

runtime::awaitable<ha::outcome> serve_rejoin_user(core::operations& proxy,
                                                  const pcp_request& command, std::string& out)
{
    switch (command.letter) {
    case 'I':  // list the nodes (pcp_node_info)
    case 'Y':  // the failover history
    case 'i':  // whether a node is detached or stalled
    case 'q':  // whether the crashed primary may be restarted
    case 'S':  // record a standby's replication slot
        co_return co_await execute_pcp_command(proxy, command, out);
    case 'B':
        add_pool_status(out,
                        {.view = proxy.cluster() ? proxy.cluster()->view()
                                                 : std::make_shared<const ha::cluster_view>(),
                         .settings = *proxy.settings(),
                         .counters = {}},
                        is_read_by_rejoin);
        co_return std::nullopt;
    default: break;
    }
    co_return ha::refusal{.message = fmt::format("permission denied for PCP user \"{}\"",
                                                 proxy.settings()->pcp_rejoin_user),
                          .detail = "pcp_rejoin_user may make only the requests of pgtorii rejoin"};
}

}  // namespace pgtorii::admin
