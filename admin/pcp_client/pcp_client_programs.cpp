#include "admin/pcp_client/pcp_client_programs.hpp"

#include "admin/pcp_client/pcp_client_output.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace pgtorii::admin::pcp_client {

namespace {

using namespace std::string_literals;

// Pgpool-II supports 128 nodes. Its programs accept the ID 128, which its server then rejects.
constexpr number_rule node{
    .name = "node-id", .min = 0, .max = 128, .requirement = "must be between 0 and 128"};
constexpr number_rule watchdog{.name = "watchdog-id",
                               .min = 0,
                               .requirement =
                                   "must be a positive number or zero for a local watchdog node"};
constexpr number_rule process{
    .name = "process-id", .min = 1, .requirement = "must be greater than 0"};

std::string empty_body(const parsed_args&)
{
    return {};
}

/// Returns the numeric argument as a request body, or `Default` if none was given.
template <int Default>
std::string number(const parsed_args& args)
{
    return std::to_string(args.number.value_or(Default)) + '\0';
}

/// Returns the body of a promotion request. In Pgpool-II, the option "s" also promotes the server,
/// and "n" changes only the recorded role.
std::string promotion_body(const parsed_args& args)
{
    return fmt::format("{} ", args.number.value_or(0)) + '\0' + (args.is_switchover ? 's' : 'n');
}

std::string scope_body(const parsed_args& args)
{
    return args.is_for_cluster ? "c" : "l";
}

std::string stop_mode_body(const parsed_args& args)
{
    return {args.stop_mode};
}

constexpr program programs[] = {
    {"pcp_attach_node", "attach a backend node", "n", &node, true,  //
     'C', 0, 'c', number<0>, print_done},
    {"pcp_detach_node", "detach a backend node", "ng", &node, true,  //
     'D', 'd', 'd', number<0>, print_done},
    {"pcp_failover_history", "show failovers and switchovers", "", nullptr, false,  //
     'Y', 0, 'y', empty_body, print_failovers},
    {"pcp_health_check_stats", "show the health check statistics of a node", "n", &node, true,  //
     'H', 0, 'h', number<0>, print_health_check},
    {"pcp_invalidate_query_cache", "invalidate the query cache", "", nullptr, false,  //
     'G', 0, 'g', empty_body, print_done},
    {"pcp_log_rotate", "rotate the log file", "s", nullptr, false,  //
     'V', 0, 'v', scope_body, print_done},
    {"pcp_node_count", "show the number of backend nodes", "", nullptr, false,  //
     'L', 0, 'l', empty_body, print_node_count},
    {"pcp_node_info", "show information about one or all backend nodes", "na", &node, false,  //
     'I', 0, 'i', number<-1>, print_nodes},
    {"pcp_pause_failover", "pause automatic failover", "", nullptr, false,  //
     'U', 0, 'u', empty_body, print_done},
    {"pcp_pool_status", "show the configuration", "", nullptr, false,  //
     'B', 0, 'b', empty_body, print_settings},
    {"pcp_proc_count", "list the processes that serve clients", "", nullptr, false,  //
     'N', 0, 'n', empty_body, print_process_ids},
    {"pcp_proc_info", "show the connections of one or all processes", "PA", &process, false,  //
     'P', 0, 'p', number<0>, print_processes},
    {"pcp_promote_node", "promote a node to primary", "ngS", &node, true,  //
     'J', 'j', 'd', promotion_body, print_done},
    {"pcp_recovery_node", "rebuild a node from the primary (online recovery)", "n", &node, true,  //
     'O', 0, 'c', number<0>, print_done},
    {"pcp_reload_config", "reload the configuration", "s", nullptr, false,  //
     'Z', 0, 'z', scope_body, print_done},
    {"pcp_resume_failover", "resume automatic failover", "", nullptr, false,  //
     'u', 0, 'u', empty_body, print_done},
    {"pcp_serve_alone", "let a watchdog node serve writes without a quorum", "", nullptr, false,  //
     'K', 0, 'k', empty_body, print_done},
    {"pcp_stop_pgpool", "stop the server", "ms", nullptr, false,  //
     'T', 't', 't', stop_mode_body, print_done},
    {"pcp_watchdog_info", "show the watchdog nodes", "N", &watchdog, false,  //
     'W', 0, 'w', number<-1>, print_watchdog},
};

}  // namespace

const program* find_program(std::string_view name)
{
    const auto* const found = std::ranges::find(programs, name, &program::name);
    return found == std::end(programs) ? nullptr : found;
}

}  // namespace pgtorii::admin::pcp_client
