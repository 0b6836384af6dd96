#include "admin/pcp_client/pcp_client_output.hpp"

#include "admin/pcp_client/pcp_client_record.hpp"
#include "admin/show/local_time.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <ostream>

namespace pgtorii::admin::pcp_client {

namespace {

constexpr double weight_total = 2'147'483'647;  // the sum of all weights on the wire
constexpr std::int64_t seconds_max =
    9'000'000'000;  // the year 2255, near the end of system_clock's range

constexpr std::array<std::string_view, 12> node_titles{"Hostname",
                                                       "Port",
                                                       "Status",
                                                       "Weight",
                                                       "Status Name",
                                                       "Backend Status Name",
                                                       "Role",
                                                       "Backend Role",
                                                       "Replication Delay",
                                                       "Replication State",
                                                       "Replication Sync State",
                                                       "Last Status Change"};

constexpr std::array<std::string_view, 20> health_check_titles{"Node Id",
                                                               "Host Name",
                                                               "Port",
                                                               "Status",
                                                               "Role",
                                                               "Last Status Change",
                                                               "Total Count",
                                                               "Success Count",
                                                               "Fail Count",
                                                               "Skip Count",
                                                               "Retry Count",
                                                               "Average Retry Count",
                                                               "Max Retry Count",
                                                               "Max Health Check Duration",
                                                               "Minimum Health Check Duration",
                                                               "Average Health Check Duration",
                                                               "Last Health Check",
                                                               "Last Successful Health Check",
                                                               "Last Skip Health Check",
                                                               "Last Failed Health Check"};

/// A column of pcp_proc_info, and the field of the packet that it shows.
struct process_column {
    std::string_view title;
    std::size_t field;
};

constexpr std::size_t process_id_field = 0;
constexpr std::size_t database_field = 5;
constexpr std::size_t process_fields_min = 17;  // the number of fields in Pgpool-II 4.3
constexpr std::array process_columns{process_column{"Database", database_field},
                                     process_column{"Username", 6},
                                     process_column{"Start time", 1},
                                     process_column{"Client connection count", 2},
                                     process_column{"Major", 11},
                                     process_column{"Minor", 12},
                                     process_column{"Backend connection time", 7},
                                     process_column{"Client connection time", 8},
                                     process_column{"Client idle duration", 10},
                                     process_column{"Client disconnection time", 9},
                                     process_column{"Pool Counter", 13},
                                     process_column{"Backend PID", 14},
                                     process_column{"Connected", 15},
                                     process_column{"PID", process_id_field},
                                     process_column{"Backend ID", 4},
                                     process_column{"Status", 16},
                                     process_column{"Load balance node", 17},
                                     process_column{"client_host", 18},
                                     process_column{"client_port", 19},
                                     process_column{"statement", 20}};

template <std::size_t Size>
std::string word(const std::array<std::string_view, Size>& words, std::int64_t number)
{
    const bool is_known = number >= 0 && number < static_cast<std::int64_t>(Size);
    return std::string{is_known ? words[static_cast<std::size_t>(number)] : "unknown"};
}

std::string status_word(std::int64_t status, bool is_in_quarantine)
{
    constexpr std::array<std::string_view, 4> words{"unused", "waiting", "up", "down"};
    constexpr std::int64_t down = 3;
    return status == down && is_in_quarantine ? "quarantine" : word(words, status);
}

std::string role_word(std::int64_t role)
{
    constexpr std::array<std::string_view, 4> words{"main", "replica", "primary", "standby"};
    return word(words, role);
}

/// Formats a replication lag, which is in bytes or, if `is_time` is true, in microseconds.
std::string delay_text(std::int64_t delay, bool is_time, bool is_verbose)
{
    constexpr std::int64_t second = 1'000'000;
    if (!is_time) return std::to_string(delay);
    if (delay < 0) throw invalid_response();
    auto text = fmt::format("{}.{:06}", delay / second, delay % second);
    if (is_verbose) text += delay < 2 * second ? " second" : " seconds";
    return text;
}

std::string time_text(std::int64_t seconds)
{
    if (seconds < 0 || seconds > seconds_max) throw invalid_response();
    return local_time(std::chrono::system_clock::time_point{std::chrono::seconds{seconds}});
}

std::string or_none(const std::string& text)
{
    return text.empty() ? "none" : text;
}

/// Returns the values that pcp_node_info prints for a node. The layout of a node's row depends on
/// the server version, which only the field count reveals: 4.3.0 lacks the quarantine flag, and 4.4
/// added the flag for time-based lag.
std::array<std::string, node_titles.size()> node_values(row_reader fields, bool is_verbose)
{
    const bool has_quarantine = fields.size() >= node_titles.size();
    const bool has_delay_by_time = fields.size() > node_titles.size();
    std::array<std::string, node_titles.size()> values;
    values[0] = fields.next();
    values[1] = fields.next();
    const auto status = fields.next_number();
    values[2] = std::to_string(status);
    values[4] = status_word(status, has_quarantine && fields.next() == "1");
    values[5] = fields.next();
    values[3] = fmt::format("{:.6f}", fields.next_real() / weight_total);
    values[6] = role_word(fields.next_number());
    values[7] = fields.next();
    const bool is_time = has_delay_by_time && fields.next() == "1";
    values[8] = delay_text(fields.next_number(), is_time, is_verbose);
    values[9] = or_none(fields.next());
    values[10] = or_none(fields.next());
    values[11] = time_text(fields.next_number());
    return values;
}

const std::string& single_row(const response_rows& rows)
{
    if (rows.size() != 1) throw invalid_response();
    return rows.front();
}

}  // namespace

void print_done(const response_rows& rows, const parsed_args& args, std::ostream& out)
{
    for (const auto& each : rows) out << "WARNING: " << row_reader{each}[0] << '\n';
    out << args.program_name << " -- Command Successful\n";
}

void print_node_count(const response_rows& rows, const parsed_args& args, std::ostream& out)
{
    const auto count = row_reader{single_row(rows)}.next_number();
    out << (args.is_verbose ? "Node Count\n____________\n " : "") << count << '\n';
}

void print_nodes(const response_rows& rows, const parsed_args& args, std::ostream& out)
{
    for (const auto& each : rows)
        print_record(node_titles, node_values(row_reader{each}, args.is_verbose), args.is_verbose,
                     out);
    if (rows.empty()) out << "No node information available\n\n";
}

void print_health_check(const response_rows& rows, const parsed_args& args, std::ostream& out)
{
    const row_reader fields{single_row(rows)};
    std::vector<std::string> values;
    for (std::size_t index = 0; index < health_check_titles.size(); ++index)
        values.push_back(fields[index]);
    print_record(health_check_titles, values, args.is_verbose, out);
}

void print_failovers(const response_rows& rows, const parsed_args& args, std::ostream& out)
{
    constexpr std::array<std::string_view, 12> titles{
        "Epoch",  "Kind",    "Node",  "New Primary", "Started", "Duration ms",
        "Phases", "Outcome", "Cause", "Lost Bytes",  "Detail",  "Hint"};
    for (const auto& each : rows) {
        const row_reader fields{each};
        std::vector<std::string> values;
        for (std::size_t index = 0; index < titles.size(); ++index) values.push_back(fields[index]);
        print_record(titles, values, args.is_verbose, out);
    }
    if (rows.empty())
        out << "No failover has occurred\n"
               "\n";
}

void print_settings(const response_rows& rows, const parsed_args& args, std::ostream& out)
{
    std::size_t number = 0;
    for (const auto& each : rows) {
        const row_reader fields{each};
        if (args.is_verbose)
            out << fmt::format("Name [{:3}]:\t{}\nValue:      \t{}\nDescription:\t{}\n\n", number++,
                               fields[0], fields[1], fields[2]);
        else
            out << fmt::format("name : {}\nvalue: {}\ndesc : {}\n\n", fields[0], fields[1],
                               fields[2]);
    }
}

void print_process_ids(const response_rows& rows, const parsed_args& args, std::ostream& out)
{
    const row_reader fields{single_row(rows)};
    if (fields.size() == 0) throw invalid_response();
    if (args.is_verbose) out << "No \t | \t PID\n_____________________\n";
    for (std::size_t index = 1; index < fields.size(); ++index) {  // field 0 is the count
        if (args.is_verbose)
            out << index - 1 << " \t | \t " << fields[index] << '\n';
        else
            out << fields[index] << ' ';
    }
    if (args.is_verbose) out << "\nTotal Processes:" << fields.size() - 1;
    out << '\n';
}

void print_processes(const response_rows& rows, const parsed_args& args, std::ostream& out)
{
    std::array<std::string_view, process_columns.size()> titles;
    std::ranges::transform(process_columns, titles.begin(), &process_column::title);
    bool is_empty = true;
    for (const auto& each : rows) {
        const row_reader fields{each};
        if (fields.size() < process_fields_min) throw invalid_response();
        if (fields[process_id_field].empty()) continue;
        if (fields[database_field].empty() && !args.shows_all) continue;
        std::vector<std::string> values;
        for (const auto& column : process_columns) {
            if (column.field < fields.size()) values.push_back(fields[column.field]);
        }
        print_record(titles, values, args.is_verbose, out);
        is_empty = false;
    }
    if (is_empty) out << "No process information available\n\n";
}

}  // namespace pgtorii::admin::pcp_client
