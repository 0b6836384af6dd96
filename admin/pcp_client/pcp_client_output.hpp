#pragma once

#include "admin/pcp_client/pcp_client_programs.hpp"

#include <iosfwd>

/// How the programs print answers: in columns, or with --verbose a line for each value. An older
/// server sends fewer values, and fewer are printed, as its own programs do. Texts are fit for a
/// terminal, whatever a server sends. All throw refused if the rows are not what was asked for.
namespace pgtorii::admin::pcp_client {

void print_done(const answer_rows& rows, const call& asked, std::ostream& out);
void print_node_count(const answer_rows& rows, const call& asked, std::ostream& out);
void print_nodes(const answer_rows& rows, const call& asked, std::ostream& out);
void print_health_check(const answer_rows& rows, const call& asked, std::ostream& out);
void print_failovers(const answer_rows& rows, const call& asked, std::ostream& out);
void print_settings(const answer_rows& rows, const call& asked, std::ostream& out);
void print_process_ids(const answer_rows& rows, const call& asked, std::ostream& out);
void print_processes(const answer_rows& rows, const call& asked, std::ostream& out);
void print_watchdog(const answer_rows& rows, const call& asked, std::ostream& out);

}  // namespace pgtorii::admin::pcp_client
