#include "admin/rejoin/primary_server.hpp"

#include "admin/rejoin/rejoin_failure.hpp"
#include "config/text/text.hpp"
#include "core/base/sql_text.hpp"
#include "ha/view/number_text.hpp"

#include <fmt/format.h>

#include <bit>
#include <random>
#include <utility>

namespace pgtorii::admin::rejoin {
namespace {

constexpr std::chrono::seconds query_timeout{30};

/// Reads the primary_facts. Each row is a name and a value. The WAL files are listed after the
/// flush LSN has been read.
constexpr const char* facts_sql = R"(
SELECT v.* FROM pg_current_wal_flush_lsn() lsn, left(pg_walfile_name(lsn), 8) tli, LATERAL (VALUES
  ('position', (lsn - '0/0')::text),
  ('insert_position', (pg_current_wal_insert_lsn() - '0/0')::text),
  ('timeline', tli),
  ('history', pg_read_file('pg_wal/' || tli || '.history', 0, 16777216, true)),
  ('system', (SELECT to_hex(system_identifier) FROM pg_control_system())),
  ('version', current_setting('server_version_num')),
  ('catalog', (SELECT catalog_version_no::text FROM pg_control_system())),
  ('checkpoint', (SELECT timeline_id::text FROM pg_control_checkpoint())),
  ('segment_bytes', (SELECT bytes_per_wal_segment::text FROM pg_control_init())),
  ('full_page_writes', current_setting('full_page_writes'))) v
UNION ALL SELECT 'segments', string_agg(name, ' ') FROM pg_ls_dir('pg_wal') name
UNION ALL SELECT name, setting FROM pg_settings WHERE name ~ '^max_'
UNION ALL SELECT oid::text, pg_tablespace_location(oid) FROM pg_tablespace)";

/// Opens the files that pg_rewind copies, except the data files. Before PostgreSQL 15, it does not
/// open empty files, which include sockets.
constexpr const char* open_files_sql = R"(
WITH RECURSIVE files (path, isdir, size) AS (
  SELECT '.', true, 0::bigint
  UNION ALL SELECT child, s.isdir, s.size FROM (SELECT path FROM files WHERE isdir OFFSET 0) parent,
    pg_ls_dir(path, true, false) name, concat(path, '/', name) child, pg_stat_file(child, true) s
  WHERE child !~ '^./(base|pg_tblspc/[^/]+/PG_[^/]+)/[0-9]+$|/pgsql_tmp'
    AND child !~ '^./pg_(dynshmem|notify|replslot|serial|snapshots|stat_tmp|subtrans)$')
SELECT count(pg_read_binary_file(path, 0, 0, true)) FROM files
WHERE NOT isdir AND (size > 0 OR current_setting('server_version_num')::int >= 150000))";

/// Sums the sizes of the data files, for `base` and for each tablespace.
constexpr const char* data_sizes_sql = R"(
WITH RECURSIVE files (root, path, isdir, size) AS (
  SELECT root, root, true, 0::bigint FROM (SELECT 'base'
    UNION ALL SELECT 'pg_tblspc/' || oid FROM pg_tablespace WHERE spcname !~ '^pg_') roots (root)
  UNION ALL SELECT root, child, s.isdir, s.size FROM (SELECT root, path FROM files WHERE isdir OFFSET 0) parent,
    pg_ls_dir(path, true, false) name, concat(path, '/', name) child, pg_stat_file(child, true) s
  WHERE name <> 'pgsql_tmp')
SELECT root, sum(size) FROM files GROUP BY root)";

primary_facts parse_facts(std::string_view output)
{
    primary_facts facts;
    std::map<std::string_view, std::string_view> values;
    for (const auto row : config::split_list(output, '\0')) {
        const auto name = row.substr(0, row.find('|'));
        const auto value = values[name] = row.substr(row.find('|') + 1);
        if (ha::number_from<std::uint32_t>(name, 10) && value.starts_with('/'))
            facts.tablespaces.emplace(name, value);
        if (name.starts_with('=')) facts.recorded_parameters.emplace(name.substr(1), value);
    }
    const auto number = [&](std::string_view name, int base) {
        const auto value = ha::number_from<std::uint64_t>(values[name], base);
        if (!value || (name == "segment_bytes" && !std::has_single_bit(*value)))
            throw failure{fmt::format("the primary reports an invalid value for \"{}\"", name)};
        return *value;
    };
    facts.system_identifier = number("system", 16);
    facts.history =
        parse_history(values["history"], static_cast<std::uint32_t>(number("timeline", 16)));
    facts.position = number("position", 10);
    facts.insert_position = number("insert_position", 10);
    facts.major = static_cast<int>(number("version", 10) / 10'000);
    facts.version_directory = fmt::format("PG_{}_{}", facts.major, number("catalog", 10));
    for (const auto* const name : standby_limits) facts.limits[name] = number(name, 10);
    facts.writes_full_pages = values["full_page_writes"] == "on";
    facts.has_checkpoint_on_timeline = number("checkpoint", 10) == facts.history.back().id;
    facts.segment_bytes = number("segment_bytes", 10);
    for (const auto name : config::split_list(values["segments"], ' ')) {
        if (const auto segment = parse_segment_name(name, facts.segment_bytes))
            facts.segments.insert(*segment);
    }
    return facts;
}

std::string slot_row(const std::string& name)
{
    return "FROM pg_replication_slots WHERE slot_type = 'physical' AND slot_name = " +
           quote_literal(name);
}

}  // namespace

command with_connection(std::vector<std::string> words, ha::conninfo_options conninfo)
{
    command cmd{std::move(words)};
    if (auto password = conninfo.extract("password"))
        cmd.environment["PGPASSWORD"] = std::move(password.mapped());
    conninfo.erase("sslpassword");  // libpq has no environment variable for this option
    // Under any other name than pg_basebackup, pgtorii could take a replication connection for a
    // synchronous standby.
    const bool replicates =
        conninfo.contains("replication") || cmd.words.front().ends_with("/pg_basebackup");
    conninfo["application_name"] = replicates ? "pg_basebackup" : "pgtorii rejoin";
    conninfo.insert({{"connect_timeout", "5"},
                     {"keepalives_idle", "10"},
                     {"keepalives_interval", "5"},
                     {"tcp_user_timeout", "60000"}});
    cmd.words.push_back(format_conninfo(conninfo));
    return cmd;
}

primary_server::primary_server(std::string psql_path, const options& opts,
                               const init::address& address)
    : psql_(std::move(psql_path)),
      conninfo_(opts.source)
{
    conninfo_.insert(
        {{"host", address.host}, {"port", std::to_string(address.port)}, {"dbname", "postgres"}});
}

command primary_server::psql(const std::vector<std::string>& statements,
                             ha::conninfo_options overrides) const
{
    overrides.insert(conninfo_.begin(), conninfo_.end());
    auto cmd = with_connection({psql_, "-XqAtw", "-v", "ON_ERROR_STOP=1", "-c",
                                "SET search_path = pg_catalog; SET statement_timeout = 0", "-d"},
                               overrides);
    for (const auto& each : statements) cmd.words.insert(cmd.words.end(), {"-c", each});
    cmd.idle_timeout = query_timeout;
    return cmd;
}

primary_facts primary_server::read_facts() const
{
    auto facts_command = psql({fmt::format("{} UNION ALL SELECT '=' || name, value FROM ({}) r",
                                           facts_sql, parameters::recorded_query)});
    facts_command.words.emplace_back("--record-separator-zero");
    const auto answer = child_process{facts_command}.finish();
    if (answer.succeeded) return parse_facts(answer.output);
    throw no_primary{"could not query the primary: " + answer.errors,
                     "--conninfo must name a superuser, or the rejoin role of pgtorii init, that "
                     "can connect from this host."};
}

bool primary_server::wal_differs(const std::string& name, std::uint64_t offset,
                                 std::string_view bytes) const
{
    std::string local_hex;
    for (const char each : bytes)
        local_hex += fmt::format("{:02x}", static_cast<unsigned char>(each));
    const auto primary_hex =
        query(fmt::format("SELECT encode(pg_read_binary_file('pg_wal/{}', {}, {}, true), 'hex')",
                          name, offset, bytes.size()));
    return !primary_hex.empty() && primary_hex != local_hex;
}

bool primary_server::has_slot(const std::string& name) const
{
    return query("SELECT wal_status IS DISTINCT FROM 'lost' " + slot_row(name)) == "t";
}

bool primary_server::is_slot_in_use(const std::string& name, const std::string& own_name) const
{
    return query(fmt::format("SELECT slot_type <> 'physical' OR application_name <> {}::name"
                             " FROM pg_replication_slots LEFT JOIN pg_stat_replication"
                             " ON pid = active_pid WHERE slot_name = {}",
                             quote_literal(own_name), quote_literal(name))) == "t";
}

bool primary_server::can_create_slot(const std::string& slot) const
{
    return query("SELECT count(*) < current_setting('max_replication_slots')::int"
                 " FROM pg_replication_slots WHERE NOT temporary AND slot_name <> " +
                 quote_literal(slot)) == "t";
}

std::optional<std::string> primary_server::replication_error(ha::conninfo_options standby) const
{
    if (standby.contains("sslpassword")) return std::nullopt;
    standby["replication"] = "true";
    standby["dbname"] = "replication";  // for the password file, as in the WAL receiver
    auto identify = with_connection({psql_, "-XqAtw", "-c", "IDENTIFY_SYSTEM", "-d"}, standby);
    identify.environment.try_emplace("PGPASSWORD");  // the server will not inherit this password
    identify.idle_timeout = query_timeout;
    const auto answer = child_process{identify}.finish();
    return answer.succeeded ? std::nullopt : std::optional{answer.errors};
}

std::string primary_server::find_unreadable_file() const
{
    auto open = psql({open_files_sql});
    open.idle_timeout = {};
    const auto answer = child_process{open}.finish();
    return answer.succeeded ? "" : answer.errors;
}

std::map<std::string, std::uint64_t> primary_server::data_sizes() const
{
    auto measure = psql({data_sizes_sql});
    measure.idle_timeout = {};
    const auto output = run_checked(measure).output;
    std::map<std::string, std::uint64_t> sizes;
    for (const auto row : config::split_list(output, '\n')) {
        const auto separator = row.find('|');
        sizes.emplace(row.substr(0, separator),
                      ha::number_from<std::uint64_t>(row.substr(separator + 1), 10).value_or(0));
    }
    return sizes;
}

std::string primary_server::read_auto_conf() const
{
    return query("SELECT pg_read_file('postgresql.auto.conf', 0, 16777216, true)");
}

standby_settings primary_server::read_standby_settings(const init::address& server) const
{
    try {
        const auto row =
            run_checked(psql({"SELECT current_setting('primary_slot_name'), "
                              "current_setting('primary_conninfo')"},
                             {{"host", server.host}, {"port", std::to_string(server.port)}}))
                .output;
        const auto separator = row.find('|');
        return {read_unsealed(row.substr(separator + 1)).value_or(ha::conninfo_options{}),
                row.substr(0, separator)};
    } catch (const failure&) {
        return {};
    }
}

void primary_server::hold_wal()
{
    temporary_slot_ = fmt::format("{}_{:08x}", temporary_prefix, std::random_device{}());
    auto hold = psql(
        {"SELECT set_config(name, '0', false) FROM pg_settings WHERE name = 'idle_session_timeout'",
         fmt::format("SELECT 'held' FROM pg_create_physical_replication_slot('{}', true, true)",
                     temporary_slot_)});
    hold.words.emplace_back("--file=-");
    wal_holder_ = std::make_unique<child_process>(hold);
    if (!wal_holder_->read_until("held\n")) wal_holder_.reset();
}

void primary_server::checkpoint() const
{
    // Before PostgreSQL 15, pgtorii init gives its role a function in place of pg_checkpoint.
    const auto function = query("SELECT p.oid::regprocedure FROM pg_proc p JOIN pg_namespace n"
                                " ON n.oid = pronamespace JOIN pg_roles r ON r.oid = proowner"
                                " WHERE nspname = CURRENT_USER AND proname = 'checkpoint'"
                                " AND rolsuper AND pronargs = 0");
    auto request = psql({function.empty() ? "CHECKPOINT" : "SELECT " + function});
    request.idle_timeout = {};
    run_checked(request);
}

void primary_server::ensure_slot(const std::string& name)
{
    if (name.empty() || has_slot(name)) return;
    query("SELECT pg_drop_replication_slot(slot_name) " + slot_row(name));
    const auto quoted = quote_literal(name);
    if (wal_holder_) {
        // Copy the temporary slot. A new one would not retain the WAL before the latest checkpoint.
        const auto copy = fmt::format("SELECT pg_copy_physical_replication_slot('{}', {}, false)",
                                      temporary_slot_, quoted);
        if (child_process{psql({copy})}.finish().succeeded) return;
        wal_holder_->finish();  // the temporary slot may be the last one available
        wal_holder_.reset();
    }
    try {
        query(fmt::format("SELECT pg_create_physical_replication_slot({}, true)", quoted));
    } catch (const failure&) {
        if (!has_slot(name)) throw;  // pgtorii may have created the slot meanwhile
    }
}

}  // namespace pgtorii::admin::rejoin
