#include "ha/client/probe.hpp"

#include "config/text/text.hpp"
#include "core/base/always_assert.hpp"
#include "ha/client/conninfo.hpp"
#include "ha/view/error.hpp"
#include "ha/view/number_text.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

namespace pgtorii::ha {
namespace {

using question_texts = std::array<std::string_view, 5>;

// Names are qualified: the search_path of the database is not ours. pg_walfile_name tells the
// timeline that is written now, and a walreceiver the one that a standby follows; the control file
// lags behind until the first checkpoint after a promotion. A user without pg_monitor sees only the
// pid of the walreceiver. to_jsonb reads columns that older versions lack.
constexpr question_texts questions_since_10 = {
    "SELECT pg_catalog.pg_is_in_recovery()",
    "SELECT CASE WHEN pg_catalog.pg_is_in_recovery() THEN pg_catalog.pg_last_wal_replay_lsn()"
    " ELSE pg_catalog.pg_current_wal_lsn() END, pg_catalog.pg_last_wal_receive_lsn(),"
    " pg_catalog.pg_last_wal_replay_lsn(),"
    " EXTRACT(epoch FROM pg_catalog.pg_last_xact_replay_timestamp()),"
    " CASE WHEN pg_catalog.pg_is_in_recovery() THEN pg_catalog.pg_is_wal_replay_paused() END,"
    " pg_catalog.current_setting('recovery_min_apply_delay', true),"
    " CASE WHEN NOT pg_catalog.pg_is_in_recovery() THEN pg_catalog.pg_current_wal_insert_lsn() END,"
    " CASE WHEN NOT pg_catalog.pg_is_in_recovery() THEN pg_catalog.pg_current_wal_flush_lsn() END",
    "SELECT s.system_identifier, GREATEST(c.timeline_id, m.min_recovery_end_timeline),"
    " CASE WHEN pg_catalog.pg_is_in_recovery() THEN NULL"
    " ELSE pg_catalog.pg_walfile_name(pg_catalog.pg_current_wal_lsn()) END,"
    " r.received_tli, r.status, r.pid, r.conninfo,"
    " pg_catalog.jsonb_extract_path_text(pg_catalog.to_jsonb(r), 'sender_host'),"
    " pg_catalog.jsonb_extract_path_text(pg_catalog.to_jsonb(r), 'sender_port')"
    " FROM pg_catalog.pg_control_system() s, pg_catalog.pg_control_checkpoint() c,"
    " pg_catalog.pg_control_recovery() m LEFT JOIN pg_catalog.pg_stat_wal_receiver r ON true",
    "SELECT application_name, state, sync_state, EXTRACT(epoch FROM replay_lag), flush_lsn"
    " FROM pg_catalog.pg_stat_replication",
    // The row of the first statement arrives even if the second statement fails. A setting that a
    // role or database can override also belongs in session_state_query of standing_connection.
    "SELECT pg_catalog.current_setting('max_connections'),"
    " pg_catalog.current_setting('superuser_reserved_connections'),"
    " pg_catalog.current_setting('reserved_connections', true),"
    " pg_catalog.current_setting('synchronous_standby_names'),"
    " EXTRACT(epoch FROM pg_catalog.pg_postmaster_start_time()),"
    " pg_catalog.current_setting('is_superuser'),"
    " pg_catalog.current_setting('allow_alter_system', true),"
    " pg_catalog.current_setting('default_transaction_read_only'),"
    " pg_catalog.current_setting('pgtorii.fenced', true), pg_catalog.pg_is_in_recovery(),"
    " pg_catalog.current_setting('synchronous_commit'),"
    " pg_catalog.current_setting('max_worker_processes', true),"
    " pg_catalog.current_setting('max_wal_senders'),"
    " pg_catalog.current_setting('max_prepared_transactions'),"
    " pg_catalog.current_setting('max_locks_per_transaction'),"
    " pg_catalog.current_setting('default_transaction_isolation'),"
    " CASE WHEN pg_catalog.current_setting('is_superuser')::boolean THEN pg_catalog.substring("
    "pg_catalog.current_setting('primary_conninfo', true), '^pgtorii_sealed=([^ ]*)') END,"
    " EXTRACT(epoch FROM pg_catalog.pg_conf_load_time());"
    "SELECT (SELECT COALESCE(a.wait_event, '') FROM pg_catalog.pg_stat_get_activity(NULL) a"
    " WHERE pg_catalog.to_jsonb(a) OPERATOR(pg_catalog.@>) '{\"backend_type\": \"startup\"}'"
    " AND a.datid IS NULL),"
    " (SELECT pg_catalog.count(*) FROM pg_catalog.pg_get_replication_slots() s WHERE"
    " pg_catalog.to_jsonb(s) OPERATOR(pg_catalog.@>)"
    " '{\"failover\": true, \"temporary\": false, \"invalidation_reason\": null}'),"
    " EXISTS (SELECT FROM pg_catalog.pg_stat_get_activity(NULL) a WHERE a.wait_event"
    " OPERATOR(pg_catalog.~*) '^wal(init)?(write|writelock|sync)$'),"
    " pg_catalog.pg_has_role(pg_catalog.to_regrole('pg_read_all_stats'), 'USAGE'),"
    // See slots_in(). The limit keeps the row below message_bytes_max.
    " pg_catalog.array_to_string(ARRAY(SELECT pg_catalog.concat(s.slot_name, ':', s.plugin IS NULL,"
    " s.active, j OPERATOR(pg_catalog.@>) '{\"wal_status\": \"lost\"}'"
    " OR j OPERATOR(pg_catalog.@>) '{\"conflicting\": true}'"
    " OR pg_catalog.jsonb_extract_path_text(j, 'invalidation_reason') IS NOT NULL,"
    " j OPERATOR(pg_catalog.@>) '{\"synced\": true}', s.restart_lsn)"
    " FROM pg_catalog.pg_get_replication_slots() s, pg_catalog.to_jsonb(s) j"
    " WHERE NOT j OPERATOR(pg_catalog.@>) '{\"temporary\": true}' LIMIT 700), ',')",
};
constexpr question_texts questions_before_10 = {
    questions_since_10[0],
    "SELECT CASE WHEN pg_catalog.pg_is_in_recovery() THEN pg_catalog.pg_last_xlog_replay_location()"
    " ELSE pg_catalog.pg_current_xlog_location() END,"
    " pg_catalog.pg_last_xlog_receive_location(), pg_catalog.pg_last_xlog_replay_location()",
    "SELECT s.system_identifier, c.timeline_id, CASE WHEN pg_catalog.pg_is_in_recovery() THEN NULL"
    " ELSE pg_catalog.pg_xlogfile_name(pg_catalog.pg_current_xlog_location()) END,"
    " (SELECT received_tli FROM pg_catalog.pg_stat_wal_receiver)"
    " FROM pg_catalog.pg_control_system() s, pg_catalog.pg_control_checkpoint() c",
    "SELECT application_name, state, sync_state FROM pg_catalog.pg_stat_replication",
    questions_since_10[4],
};

constexpr std::array<std::size_t, 5> column_counts{1, 8, 9, 5, 18};

// Needs no privilege and no table. The series exceeds work_mem, and so goes to a temporary file.
// A backend that hangs in I/O cannot be terminated. It keeps the application_name until its commit
// has ended, by which later tests find it, and return false instead of queuing up behind it.
constexpr std::string_view write_test =
    "BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL search_path = pg_catalog;"
    " SET LOCAL synchronous_commit = local; SET LOCAL statement_timeout = 0;"
    " SET LOCAL work_mem = 64; SET LOCAL temp_tablespaces = '';"
    " SET LOCAL application_name = 'pgtorii write test';"
    " SELECT set_config('log_temp_files', '-1', true) WHERE current_setting('is_superuser') = 'on';"
    " SELECT CASE WHEN pg_is_in_recovery() THEN true"
    " WHEN {0} > 0 AND EXISTS (SELECT FROM pg_stat_activity WHERE usename = session_user"
    " AND application_name = 'pgtorii write test' AND pid <> pg_backend_pid()"
    " AND wait_event_type IS DISTINCT FROM 'Client'"
    " AND backend_start < now() - interval '{0} ms') THEN false"
    " WHEN (SELECT count(*) FROM generate_series(1, 4000)) > 0 THEN {1} END; COMMIT";
// The commit of a transaction that has only an XID does not wait for the disk.
constexpr std::string_view wal_write =
    "pg_logical_emit_message(true, 'pgtorii', ''::text) IS NOT NULL";

/// A system identifier is a bigint in SQL, so large ones look negative.
std::uint64_t identifier_from(std::string_view text)
{
    return static_cast<std::uint64_t>(number_from<std::int64_t>(text, 10).value_or(0));
}

/// A replay_lag in seconds; null counts as none, as in Pgpool-II.
std::chrono::microseconds lag_from(const sql_value& seconds)
{
    constexpr double limit = 1e9;  // seconds; far from what microseconds can hold
    const auto lag = seconds.is_null ? std::nullopt : fraction_from(seconds.text);
    if (!lag || !(*lag > 0)) return {};
    const std::chrono::duration<double> bounded(std::min(*lag, limit));
    return std::chrono::duration_cast<std::chrono::microseconds>(bounded);
}

/// The name under which a WAL receiver appears at its sender. pg_stat_wal_receiver.conninfo lists
/// the options without quotes; but after a timeline switch, it may be primary_conninfo as written.
std::string standby_name_in(std::string_view conninfo)
{
    if (auto options = read_conninfo(conninfo)) {
        const auto& name = (*options)["application_name"];
        return name.empty() ? (*options)["fallback_application_name"] : name;
    }
    for (const std::string_view key : {" application_name=", " fallback_application_name="}) {
        const auto at = conninfo.find(key);
        if (at == std::string_view::npos) continue;
        const auto rest = conninfo.substr(at + key.size());
        const auto next = rest.find('=');
        return std::string{rest.substr(0, next == rest.npos ? next : rest.rfind(' ', next))};
    }
    return {};
}

/// Parses a list of items such as "name:tfff0/3000060": a name, four flags, and restart_lsn.
std::vector<replication_slot> slots_in(std::string_view list)
{
    constexpr std::size_t flag_count = 4;
    std::vector<replication_slot> slots;
    for (const auto item : config::split_list(list, ',')) {
        const auto colon = item.find(':');
        if (colon == item.npos || item.size() <= colon + flag_count) continue;
        const auto state = item.substr(colon + 1);
        slots.push_back({.name = std::string{item.substr(0, colon)},
                         .is_physical = state[0] == 't',
                         .is_active = state[1] == 't',
                         .is_invalid = state[2] == 't',
                         .is_synced = state[3] == 't',
                         .restart_lsn = lsn_from(state.substr(flag_count)).value_or(0)});
    }
    std::ranges::sort(slots, {}, &replication_slot::name);
    return slots;
}

/// Returns true if the server will fail that query again.
bool is_lasting_error(const sql_error& error)
{
    // Aurora's writer has WAL positions only with wal_level = logical. Any other 55000 comes from a
    // promotion during the query.
    return error.sqlstate == "0A000" || error.sqlstate == "42501" || error.sqlstate == "42883" ||
           (error.sqlstate == "55000" && error.message.contains("wal_level"));
}

}  // namespace

probe::probe(check_login login, look_for what, unsigned skipped,
             std::chrono::milliseconds write_limit)
    : client_(std::move(login), input_bytes_max),
      what_(what),
      skipped_(skipped),
      write_limit_(write_limit)
{
}

void probe::restart(unsigned skipped)
{
    what_ = look_for::role;
    skipped_ = skipped;
    stage_ = stage::login;
    round_count_ = 0;
    role_has_changed_ = false;
    result_ = {};
}

bool probe::advance()
{
    always_assert(client_.is_done());
    switch (stage_) {
    case stage::login: return after_login();
    case stage::role: return after_role();
    case stage::identifier: after_identifier(); break;
    case stage::write: after_write(); break;
    }
    return false;
}

bool probe::after_login()
{
    if (client_.login_outcome() != server_login::outcome::ready) {
        result_.failure = client_.failure();
        if (client_.login_outcome() != server_login::outcome::refused) return false;
        const auto& login = client_.login();
        if (!login.is_server_broken()) result_.verdict = verdict::refused;
        result_.sqlstate = login.sqlstate();
        result_.message = login.message();
        return false;
    }
    if (what_ == look_for::life) {
        result_.verdict = verdict::answered;
        return false;
    }
    if (what_ == look_for::role) {
        ask_for_role();
    } else {
        stage_ = stage::write;
        client_.query(fmt::format(write_test, write_limit_.count(),
                                  what_ == look_for::write ? wal_write : "true"));
        client_.require_success();
    }
    return true;
}

void probe::ask_for_role()
{
    static_assert(questions_since_10.size() == question_count);
    const auto& texts =
        client_.login().is_older_than_10() ? questions_before_10 : questions_since_10;
    stage_ = stage::role;
    ++round_count_;
    result_.facts = {};
    result_.facts.synchronous_names.reset();
    result_.facts.is_receiver_unknown = true;
    for (std::size_t i = 0; i < texts.size(); ++i) {
        if (!is_skipped(i)) client_.query(texts[i]);
        if (i == q_recovery) client_.require_success();
    }
}

bool probe::after_role()
{
    constexpr int round_count_max = 3;
    auto reply = client_.replies().begin();  // after a failure, the first is incomplete
    for (std::size_t which = 0; which < question_count; ++which) {
        if (is_skipped(which)) continue;
        result_.failure = take_rows(which, *reply);
        if (result_.failure) return false;
        if (which == q_recovery && reply->error) {
            note_error(*reply->error);
            return false;
        }
        if (!has_reply(*reply)) return false;
        if (reply->error && is_lasting_error(*reply->error) && which != q_limits)
            result_.unsupported |= 1U << which;
        ++reply;
    }
    // A promotion has come between the queries, so that their answers don't fit together.
    if (std::exchange(role_has_changed_, false)) {
        if (round_count_ == round_count_max) {
            result_.failure = errc::reply_unexpected;
            return false;
        }
        ask_for_role();
        return true;
    }
    if (needs_identifier_ && result_.facts.system_identifier == 0 && !is_skipped(q_identifier)) {
        stage_ = stage::identifier;
        client_.query("SELECT system_identifier FROM pg_catalog.pg_control_system()");
        return true;
    }
    note_answer();
    return false;
}

void probe::after_identifier()
{
    if (!has_reply(client_.reply())) return;
    if (const auto& error = client_.reply().error; error && is_lasting_error(*error))
        result_.unsupported |= 1U << q_identifier;
    result_.facts.system_identifier = identifier_from(client_.reply().last_row()[0].text);
    note_answer();
}

void probe::after_write()
{
    const auto& reply = client_.reply();
    const auto finds_hung_test = [](const sql_row& row) { return row[0].text == "f"; };
    if (std::ranges::any_of(reply.received_rows(), finds_hung_test)) {
        result_.has_write_failed = true;
        result_.failure = errc::check_late;
    } else if (reply.error) {
        note_error(*reply.error);
    } else if (has_reply(reply)) {
        result_.verdict = verdict::answered;
    }
}

/// Returns false, and notes the cause, if the connection has failed before the end of the reply.
bool probe::has_reply(const sql_reply& reply)
{
    if (reply.is_complete) return true;
    result_.failure = client_.failure();
    if (client_.error() && client_.error()->is_fatal) note_error(*client_.error());
    return false;
}

void probe::note_error(const sql_error& error)
{
    result_.sqlstate = error.sqlstate;
    result_.message = error.message;
    result_.failure = errc::server_refused;
    const bool is_broken = error.is_server_fault || (is_writing() && error.sqlstate == "53100");
    result_.verdict = is_broken ? verdict::absent : verdict::refused;
    result_.has_write_failed = is_broken && is_writing();
}

void probe::note_answer()
{
    result_.verdict = verdict::answered;
    if (client_.login().is_read_only()) result_.facts.is_read_only = true;
}

error_code probe::take_rows(std::size_t which, const sql_reply& reply)
{
    std::size_t count = 0;
    for (const auto& row : reply.received_rows()) {
        if (row.size() > column_counts.at(which)) return errc::reply_malformed;
        if (++count > receiver_count_max) return errc::reply_too_big;
        switch (which) {
        case q_recovery:
            if (row[0].text != "t" && row[0].text != "f") return errc::reply_unexpected;
            result_.facts.in_recovery = row[0].text == "t";
            break;
        case q_position: take_position(row); break;
        case q_history: take_history(row); break;
        case q_receivers: take_receiver(row); break;
        default: count == 1 ? take_limits(row) : take_activity(row);
        }
    }
    if (which == q_recovery && count == 0 && reply.has_succeeded()) return errc::reply_unexpected;
    return {};
}

void probe::take_position(const sql_row& row)
{
    auto& facts = result_.facts;
    facts.lsn = lsn_from(row[0].text).value_or(0);
    // The first request for WAL shows that pg_wal is replayed, but only for a position read later.
    if (facts.in_recovery) facts.lsn = std::max(facts.lsn, lsn_from(row[2].text).value_or(0));
    // What came from an archive was never received.
    facts.received_lsn = std::max(facts.lsn, lsn_from(row[1].text).value_or(0));
    facts.may_have_more_wal = facts.in_recovery && row[1].is_null;
    // If the server never asked for WAL, its replay position may be the end of a crash recovery.
    if (!facts.in_recovery) facts.recovery_end = lsn_from(row[2].text).value_or(0);
    if (!row[1].is_null) facts.fork_lsn = facts.recovery_end;
    facts.inserted_lsn = lsn_from(row[6].text).value_or(0);
    facts.flushed_lsn = lsn_from(row[7].text).value_or(0);
    facts.last_commit = row[3].text;
    facts.has_apply_delay = !row[5].is_null && row[5].text != "0";
    if (row[4].text == "t" || facts.has_apply_delay) facts.replay = replay_activity::paused;
}

void probe::take_activity(const sql_row& row)
{
    auto& facts = result_.facts;
    const auto event = row[0].text;
    // restore_command is tried before pg_wal, which may hold the segment since before a restart.
    const bool is_restoring = event == "RestoreCommand";
    if (event.starts_with("RecoveryWal") || event == "RecoveryRetrieveRetryInterval" ||
        (is_restoring && !facts.may_have_more_wal))
        facts.replay = replay_activity::waits_for_wal;
    else if (!row[0].is_null && !is_restoring && facts.replay == replay_activity::unknown)
        facts.replay = replay_activity::busy;
    facts.waits_for_wal_write = row[2].text == "t";
    if (!row[3].is_null) facts.sees_statistics = row[3].text == "t";
    facts.slots = slots_in(row[4].text);
    facts.failover_slot_count = number_from<int>(row[1].text, 10).value_or(0);
}

void probe::take_history(const sql_row& row)
{
    auto& facts = result_.facts;
    facts.is_receiver_unknown = false;
    facts.system_identifier = identifier_from(row[0].text);
    facts.timeline = number_from<std::uint32_t>(row[1].text, 10).value_or(0);
    if (!row[2].is_null) facts.timeline = timeline_from(row[2].text).value_or(facts.timeline);
    if (!facts.in_recovery) return;
    const auto received = number_from<std::uint32_t>(row[3].text, 10).value_or(0);
    facts.receiver_pid = number_from<int>(row[5].text, 10).value_or(0);
    facts.is_receiving =
        row[4].is_null ? received != 0 || facts.receiver_pid != 0 : row[4].text == "streaming";
    facts.is_timeline_minimum = received == 0;
    if (received != 0) facts.timeline = received;
    facts.standby_name = standby_name_in(row[6].text);
    facts.sender_host = row[7].text;
    facts.sender_port = number_from<int>(row[8].text, 10).value_or(0);
}

void probe::take_receiver(const sql_row& row)
{
    auto& receivers = result_.facts.receivers;
    receivers.push_back({.application_name = std::string(row[0].text),
                         .state = std::string(row[1].text),
                         .sync_state = std::string(row[2].text),
                         .replay_lag = lag_from(row[3]),
                         .flush_lsn = lsn_from(row[4].text).value_or(0)});
}

void probe::take_limits(const sql_row& row)
{
    result_.facts.has_strict_isolation =
        row[15].text == "repeatable read" || row[15].text == "serializable";
    int count = number_from<int>(row[0].text, 10).value_or(0);
    for (const auto& reserved : {row[1], row[2]}) {
        count -= std::clamp(number_from<int>(reserved.text, 10).value_or(0), 0, std::max(count, 0));
    }
    auto& facts = result_.facts;
    facts.connection_count_max = std::max(count, 0);
    facts.synchronous_names = row[3].text;
    facts.start_time = row[4].text;
    facts.seal = row[16].text;
    facts.reload_time = row[17].text;
    if (!row[5].is_null) facts.is_superuser = row[5].text == "on";
    facts.may_alter_system = row[5].text == "on" && row[6].text != "off";
    facts.is_read_only = row[7].text == "on";  // PostgreSQL 13 does not report it at login
    if (facts.is_read_only)
        facts.fenced_timeline = number_from<std::uint32_t>(row[8].text, 10).value_or(0);
    facts.commits_locally = row[10].text == "local" || row[10].text == "off";
    std::ranges::transform(
        std::array{row[0], row[11], row[12], row[13], row[14]}, facts.hot_standby_settings.begin(),
        [](const sql_value& each) { return number_from<int>(each.text, 10).value_or(0); });
    role_has_changed_ = facts.in_recovery && row[9].text == "f";
}

}  // namespace pgtorii::ha
