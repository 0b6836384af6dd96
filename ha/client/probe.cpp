#include "ha/client/probe.hpp"

#include "config/text/text.hpp"
#include "core/base/always_assert.hpp"
#include "ha/client/conninfo.hpp"
#include "ha/client/server_fault.hpp"
#include "ha/view/error.hpp"
#include "ha/view/number_text.hpp"
#include "protocol/server_messages.hpp"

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

constexpr std::array<std::size_t, 6> column_counts{1, 8, 9, 5, 18, 1};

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
std::chrono::microseconds lag_from(const reply_column& seconds)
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

}  // namespace

probe::probe(check_login login, look_for what, unsigned skipped,
             std::chrono::milliseconds write_limit)
    : server_talk(std::move(login), idle_input::ignored),
      what_(what),
      skipped_(skipped),
      write_limit_(write_limit)
{
}

void probe::on_bytes(std::span<const std::byte> bytes)
{
    if (is_done()) return;
    input_bytes_ += bytes.size();
    if (input_bytes_ > input_bytes_max) return fail(errc::reply_too_big);
    server_talk::on_bytes(bytes);
}

observation probe::take_result()
{
    always_assert(is_done());
    return std::move(result_);
}

void probe::on_refusal()
{
    result_.verdict = verdict::absent;
    result_.failure = failure();
}

void probe::ask_again(unsigned skipped)
{
    what_ = look_for::role;
    skipped_ = skipped;
    result_ = {};
    input_bytes_ = 0;
    role_is_known_ = asks_for_values_ = is_writing_ = false;
    ask();
}

void probe::ask_for_values(std::string_view sql)
{
    input_bytes_ = 0;
    asks_for_values_ = true;
    values_.clear();
    begin_question().query(sql);
}

void probe::on_login_end(server_login::outcome reached)
{
    if (reached == server_login::outcome::ready) return ask();
    if (reached != server_login::outcome::refused) return;
    if (!login_state().is_server_broken()) result_.verdict = verdict::refused;
    result_.sqlstate = login_state().sqlstate();
    result_.message = login_state().message();
}

void probe::on_answer_message(char type, std::span<const std::byte> body)
{
    if (asks_for_values_ && type != 'S') return server_talk::on_answer_message(type, body);
    switch (type) {
    case 'S': return on_login_step(login_state().on_message(type, body));
    case 'E': return on_error(body);
    case 'Z': return on_ready();
    case '1':
    case '2': return fail(errc::reply_unexpected);  // a probe sends simple queries only
    default: return server_talk::on_answer_message(type, body);
    }
}

void probe::on_error(std::span<const std::byte> body)
{
    const auto fields = protocol::read_error(body);
    if (question_ != q_recovery && !fields.is_fatal()) {  // it has no answer to this one
        // Aurora's writer has WAL positions only with wal_level = logical. Any other 55000 comes
        // from a promotion during the query.
        const bool needs_wal_level =
            fields.sqlstate == "55000" &&
            fields.message.value_or("").find("wal_level") != std::string_view::npos;
        const bool is_lasting = fields.sqlstate == "0A000" || fields.sqlstate == "42501" ||
                                fields.sqlstate == "42883" || needs_wal_level;
        if (is_lasting && question_ != q_limits) result_.unsupported |= 1U << question_;
        return;
    }
    result_.sqlstate = fields.sqlstate.value_or(std::string_view{});
    result_.message = fields.message.value_or(std::string_view{});
    fail(errc::server_refused);
    const bool is_broken = is_server_fault(fields) || (is_writing_ && fields.sqlstate == "53100");
    if (!is_broken) result_.verdict = verdict::refused;
    result_.has_write_failed = is_broken && is_writing_;
}

void probe::on_ready()
{
    if (is_writing_) {
        result_.verdict = verdict::answered;
        return end_question();
    }
    if (question_ == q_recovery && !role_is_known_) return fail(errc::reply_unexpected);
    do ++question_;
    while (is_skipped(question_));
    if (question_ < question_count) return;
    end_question();
    // A promotion has come between the queries, so that their answers don't fit together.
    if (std::exchange(role_has_changed_, false)) return ask();
    if (needs_identifier_ && question_ == q_identifier && result_.facts.system_identifier == 0) {
        begin_question().query("SELECT system_identifier FROM pg_catalog.pg_control_system()");
        return;
    }
    result_.verdict = verdict::answered;
    if (login_state().is_read_only()) result_.facts.is_read_only = true;
}

void probe::ask()
{
    static_assert(questions_since_10.size() == question_count);
    if (what_ == look_for::life) {
        result_.verdict = verdict::answered;
        return;
    }
    if (what_ != look_for::role) return ask_to_write();
    const auto& texts = is_older_than_10() ? questions_before_10 : questions_since_10;
    result_.facts = {};
    result_.facts.synchronous_names.reset();
    result_.facts.is_receiver_unknown = true;
    question_ = q_recovery;
    has_limits_ = false;
    auto& queries = begin_question();
    for (std::size_t i = 0; i < texts.size(); ++i) {
        if (!is_skipped(i)) queries.query(texts[i]);
    }
}

void probe::ask_to_write()
{
    is_writing_ = true;
    begin_question().query(fmt::format(write_test, write_limit_.count(),
                                       what_ == look_for::write ? wal_write : "true"));
}

error_code probe::on_row(std::span<const std::byte> body)
{
    if (asks_for_values_) {
        std::array<reply_column, 1> value;
        const auto failure = read_columns(body, value);
        if (!failure) values_.emplace_back(value.front().text);
        return failure;
    }
    std::array<reply_column, std::ranges::max(column_counts)> row;
    if (const auto failure = read_columns(body, std::span(row).first(column_counts[question_])))
        return failure;
    if (!is_writing_) {
        take_columns(row);
    } else if (row[0].text == "f") {
        result_.has_write_failed = true;
        return errc::check_late;
    }
    return {};
}

void probe::take_columns(std::span<const reply_column> row)
{
    auto& facts = result_.facts;
    switch (question_) {
    case q_recovery:
        if (row[0].text != "t" && row[0].text != "f") return fail(errc::reply_unexpected);
        facts.in_recovery = row[0].text == "t";
        role_is_known_ = true;
        break;
    case q_position: take_position(row); break;
    case q_history: take_history(row); break;
    case q_identifier: facts.system_identifier = identifier_from(row[0].text); break;
    case q_receivers: take_receiver(row); break;
    case q_limits: return std::exchange(has_limits_, true) ? take_activity(row) : take_limits(row);
    default: fail(errc::reply_unexpected);
    }
}

void probe::take_position(std::span<const reply_column> row)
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

void probe::take_activity(std::span<const reply_column> row)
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

void probe::take_history(std::span<const reply_column> row)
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

void probe::take_receiver(std::span<const reply_column> row)
{
    auto& receivers = result_.facts.receivers;
    if (receivers.size() == receiver_count_max) return fail(errc::reply_too_big);
    receivers.push_back({.application_name = std::string(row[0].text),
                         .state = std::string(row[1].text),
                         .sync_state = std::string(row[2].text),
                         .replay_lag = lag_from(row[3]),
                         .flush_lsn = lsn_from(row[4].text).value_or(0)});
}

void probe::take_limits(std::span<const reply_column> row)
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
        [](const reply_column& each) { return number_from<int>(each.text, 10).value_or(0); });
    role_has_changed_ = facts.in_recovery && row[9].text == "f";
}

}  // namespace pgtorii::ha
