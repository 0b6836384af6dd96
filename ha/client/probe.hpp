#pragma once

#include "ha/client/sql_client.hpp"
#include "ha/view/cluster_config.hpp"
#include "ha/view/observation.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <utility>

namespace pgtorii::ha {

/// What one look at a server is to find out.
enum class look_for : std::uint8_t {
    role,   ///< What it is and how far it is behind: Pgpool-II's streaming replication check.
    life,   ///< Whether it lets us in: the health check. Nothing is asked after the login.
    write,  ///< A health check that writes a temporary file, and commits a WAL record locally.
    space,  ///< Whether it can write a temporary file in its data directory.
};

/// One check of one server, without I/O. It leaves the connection open and idle.
///
/// The queries go out together. Only the first must succeed, which asks whether the server is in
/// recovery, so that a server without WAL positions (Aurora), or one that hides its control data,
/// still has a role.
class probe {
public:
    /// `skipped`: observation::unsupported of an earlier probe. A test write fails without
    /// writing if an earlier one has been running for `write_limit` (zero: no limit).
    explicit probe(check_login login, look_for what = look_for::role, unsigned skipped = 0,
                   std::chrono::milliseconds write_limit = {});

    sql_client& client() { return client_; }
    /// Call it whenever client() is done, first after the login. Returns true if it has given the
    /// client further queries, and false if the result is there.
    bool advance();
    /// The driver fills in `node` and `addresses`. Call it once, after advance() returns false.
    observation take_result() { return std::move(result_); }
    /// Whether the login has succeeded, and a test write was sent.
    bool is_writing() const { return stage_ == stage::write; }
    /// Begins a replication check on the same connection, which advance() carries out.
    void restart(unsigned skipped);
    /// Reads the system identifier separately if the server lacks the WAL functions.
    void require_identifier() { needs_identifier_ = true; }

    static constexpr std::size_t message_bytes_max = reply_frames::message_bytes_max;
    static constexpr std::size_t input_bytes_max = 1024 * 1024;
    static constexpr std::size_t receiver_count_max = 1'000;

private:
    enum class stage : std::uint8_t { login, role, identifier, write };
    enum question : std::size_t {
        q_recovery,
        q_position,
        q_history,
        q_receivers,
        q_limits,
        question_count,
        q_identifier = question_count,  // follows only if q_history has failed
    };

    bool after_login();
    bool after_role();
    void after_identifier();
    void after_write();
    void ask_for_role();
    bool has_reply(const sql_reply& reply);
    void note_error(const sql_error& error);
    void note_answer();
    bool is_skipped(std::size_t which) const { return (skipped_ >> which & 1U) != 0; }
    error_code take_rows(std::size_t which, const sql_reply& reply);
    void take_position(const sql_row& row);
    void take_activity(const sql_row& row);
    void take_history(const sql_row& row);
    void take_receiver(const sql_row& row);
    void take_limits(const sql_row& row);

    sql_client client_;
    look_for what_;
    unsigned skipped_;
    std::chrono::milliseconds write_limit_;
    stage stage_ = stage::login;
    int round_count_ = 0;  // how often the role was asked for
    bool role_has_changed_ = false;
    bool needs_identifier_ = false;
    observation result_;
};

}  // namespace pgtorii::ha
