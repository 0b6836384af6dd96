#pragma once

#include "protocol/byte_reader.hpp"
#include "protocol/writer.hpp"
#include "routing/sql/lexer.hpp"
#include "test/unit/core/session/model_engine.hpp"

#include <fmt/format.h>

#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace pgtorii::core::model {

/// A cancel request that has not reached its process yet. It gives a later statement SQLSTATE
/// 57000, so that no test mistakes that for the cancellation that was meant.
enum class stray_cancel : std::uint8_t {
    none,
    slow,       ///< The request that it is meant for still runs.
    overtaken,  ///< It hits the next read or write.
    lost,       ///< It hits the next read or write of another client.
};

/// A server process, which speaks the protocol for an engine. No I/O: it takes one message at a
/// time, and buffers its replies.
class backend {
public:
    /// While `blocks_next` is true, the next read or write waits for a cancel request.
    backend(database& data, const role& server, bool& blocks_next)
        : engine_(data, server),
          blocks_next_(blocks_next)
    {
    }
    ~backend() { engine_.roll_back(); }
    backend(const backend&) = delete;
    backend& operator=(const backend&) = delete;

    /// Returns true if the replies are to be sent now.
    bool take(char type, std::string_view body)
    {
        if (is_skipping_ && type != 'S') return false;
        if (type == 'Q') run_query(next_string(body));
        is_ready_ = type == 'Q' || type == 'S';
        if (is_ready_)
            send_ready();
        else if (type != 'H')
            is_skipping_ = !take_extended(type, body);
        return is_skipping_ || is_ready_ || type == 'H';
    }
    std::vector<std::byte> take_replies() { return replies_.take(); }

    /// Returns true while only a cancel request lets the process go on. Its replies are already
    /// those that follow that request.
    bool is_blocked() const { return is_blocked_; }
    /// Ends such a wait, or else makes the next statement of the current request fail.
    void cancel() { is_canceled_ = !std::exchange(is_blocked_, false); }
    void set_stray_cancel(stray_cancel state) { stray_cancel_ = state; }
    /// Records that the process has answered all that was sent to it.
    void note_no_input()
    {
        if (is_ready_ && stray_cancel_ == stray_cancel::slow)
            stray_cancel_ = stray_cancel::overtaken;
    }
    const engine& state() const { return engine_; }

private:
    struct portal {
        std::string sql;
        std::string parameter;
        std::size_t row_limit = 0;
    };

    static std::string next_string(std::string_view& body)
    {
        std::string text{body.substr(0, body.find('\0'))};
        body.remove_prefix(text.size() + 1);
        return text;
    }
    /// Returns the first of the 32-bit numbers that follow a count, or zero if there is none.
    static std::uint32_t first_after_count(std::string_view body)
    {
        const auto* const bytes = std::as_bytes(std::span{body}).data();
        return protocol::read_uint16(bytes) == 0 ? 0 : protocol::read_uint32(bytes + 2);
    }

    /// Reports an SQLSTATE, if there is one. Returns true if there is none.
    bool succeeds(const std::string& sqlstate)
    {
        if (engine_.take_unconfirmed_commit()) {
            replies_.notice_response(
                {.severity = "WARNING",
                 .sqlstate = "01000",
                 .message = "canceling wait for synchronous replication due to user request",
                 .others = protocol::source_fields("syncrep.c", "1", "SyncRepWaitForLSN")});
            is_blocked_ = true;
        }
        if (sqlstate.empty()) return true;
        replies_.error_response({.sqlstate = sqlstate, .message = "the model has failed"});
        engine_.fail();
        return false;
    }

    bool gets_locks(std::string_view sql)
    {
        if (!is_read_or_write(sql) || !std::exchange(blocks_next_, false)) return true;
        is_blocked_ = true;
        return succeeds("57014");
    }

    void send_ready()
    {
        if (!succeeds(engine_.end_request())) engine_.roll_back();
        if (engine_.status() == 'I') portals_.clear();
        is_skipping_ = is_canceled_ = false;
        if (const auto zone = engine_.setting("TimeZone"); std::exchange(time_zone_, zone) != zone)
            replies_.parameter_status("TimeZone", zone);
        replies_.ready_for_query(engine_.status());
    }

    void run_query(std::string_view text)
    {
        engine_.statements.erase("");
        portals_.erase("");
        std::vector<std::string_view> statements;
        routing::lexer tokens{text};
        const char* start = nullptr;
        for (bool is_end = false; !is_end;) {
            const auto next = tokens.next();
            is_end = next.kind == routing::token_kind::end;
            if (!is_end && next.text != ";") {
                if (!start) start = next.text.data();
            } else if (start) {
                const std::string_view sql{start,
                                           is_end ? text.data() + text.size() : next.text.data()};
                statements.push_back(sql.substr(0, sql.find_last_not_of(" \n") + 1));
                start = nullptr;
            }
        }
        if (statements.empty()) replies_.head('I', 4);
        for (const auto& each : statements) {
            if (!run({std::string{each}, {}}, true, &each == &statements.back())) return;
        }
    }

    bool take_extended(char type, std::string_view body)
    {
        const bool names_portal = type == 'E' || ((type == 'D' || type == 'C') && body[0] == 'P');
        if (type == 'D' || type == 'C') body.remove_prefix(1);
        const auto name = next_string(body);
        auto& statements = engine_.statements;
        if (type == 'C') {
            names_portal ? portals_.erase(name) : statements.erase(name);
            replies_.close_complete();
            return true;
        }
        if (type == 'P') return parse(name, body);
        if (names_portal) {
            if (!portals_.contains(name)) return succeeds("34000");
            if (type == 'E') {
                auto started = portals_[name];
                started.row_limit = protocol::read_uint32(std::as_bytes(std::span{body}).data());
                return run(started, false, false);
            }
            describe(portals_[name].sql);
            return true;
        }
        const auto found = statements.find(type == 'B' ? next_string(body) : name);
        if (found == statements.end()) return succeeds("26000");
        if (type == 'B') return bind(name, found->second, body);
        const auto& declared = found->second.parameter_type;
        replies_.parameter_description({&declared, declared == 0 ? 0U : 1U});
        describe(found->second.sql);
        return true;
    }

    bool parse(const std::string& name, std::string_view body)
    {
        auto sql = next_string(body);
        sql.erase(0, sql.find_first_not_of(' '));
        if (name.empty()) engine_.statements.erase(name);
        if (!succeeds(engine_.refusal_of(sql)) || !gets_locks(sql)) return false;
        if (!engine_.statements.emplace(name, prepared_text{sql, first_after_count(body)}).second)
            return succeeds("42P05");
        replies_.parse_complete();
        return true;
    }

    /// A parameter with a declared type becomes a constant of the statement: 5::int4.
    bool bind(const std::string& name, const prepared_text& statement, std::string_view body)
    {
        if (!succeeds(engine_.refusal_of(statement.sql))) return false;
        body.remove_prefix(2);  // no parameter has a format code
        const auto length = first_after_count(body);
        portal made{statement.sql, length == 0 ? "" : std::string{body.substr(6, length)}};
        if (statement.parameter_type != 0)
            made.sql.replace(
                made.sql.find("$1"), 2,
                fmt::format("{}::int{}", made.parameter, statement.parameter_type == 23 ? 4 : 8));
        portals_[name] = std::move(made);
        replies_.bind_complete();
        return true;
    }

    void describe(std::string_view sql)
    {
        engine::returns_rows(sql) ? replies_.row_description({"value"}) : replies_.head('n', 4);
    }

    /// A Query commits before the CommandComplete of its last statement.
    bool run(const portal& what, bool is_query, bool ends_query)
    {
        if (!succeeds(engine_.refusal_of(what.sql)) || !gets_locks(what.sql)) return false;
        if (std::exchange(is_canceled_, false)) return succeeds("57014");
        if ((stray_cancel_ == stray_cancel::overtaken && is_read_or_write(what.sql)) ||
            (stray_cancel_ == stray_cancel::lost && is_of_other_client(what.sql)))
            return succeeds("57000");
        const auto done = engine_.run(what.sql, what.parameter);
        if (!succeeds(done.sqlstate)) return false;
        if (is_query && engine::returns_rows(what.sql)) describe(what.sql);
        for (const auto& each : done.rows) replies_.data_row(each);
        if (ends_query && !succeeds(engine_.end_request())) return false;
        if (what.row_limit > 0 && done.rows.size() == what.row_limit)
            replies_.head('s', 4);
        else
            replies_.command_complete(done.tag);
        return true;
    }

    engine engine_;
    bool& blocks_next_;
    protocol::message_buffer replies_;
    std::map<std::string, portal> portals_;
    std::string time_zone_ = engine_.setting("TimeZone");  // as last reported
    stray_cancel stray_cancel_ = stray_cancel::none;
    bool is_ready_ = true;  // the last message has got a ReadyForQuery
    bool is_skipping_ = false;
    bool is_blocked_ = false;
    bool is_canceled_ = false;
};

}  // namespace pgtorii::core::model
