#pragma once

#include "admin/pcp_client/pcp_client_programs.hpp"

#include <iosfwd>

/// These functions print PCP responses in columns, or one value per line with --verbose. An older
/// server sends fewer values; they are printed as that version's programs do. Control characters
/// are escaped. All functions throw `refused` if the response is invalid.
namespace pgtorii::admin::pcp_client {

void print_done(const response_rows& rows, const parsed_args& args, std::ostream& out);
void print_node_count(const response_rows& rows, const parsed_args& args, std::ostream& out);
void print_nodes(const response_rows& rows, const parsed_args& args, std::ostream& out);
void print_health_check(const response_rows& rows, const parsed_args& args, std::ostream& out);
void print_failovers(const response_rows& rows, const parsed_args& args, std::ostream& out);
void print_settings(const response_rows& rows, const parsed_args& args, std::ostream& out);
void print_process_ids(const response_rows& rows, const parsed_args& args, std::ostream& out);
void print_processes(const response_rows& rows, const parsed_args& args, std::ostream& out);
void print_watchdog(const response_rows& rows, const parsed_args& args, std::ostream& out);

}  // namespace pgtorii::admin::pcp_client
