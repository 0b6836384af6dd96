#pragma once

#include "ha/client/reply_frames.hpp"
#include "ha/client/server_talk.hpp"
#include "ha/view/cluster_config.hpp"
#include "ha/view/observation.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace pgtorii::ha {

/// What one look at a server is to find out.
enum class look_for : std::uint8_t {
    role,   ///< What it is and how far it is behind: Pgpool-II's streaming replication check.
    life,   ///< Whether it lets us in: the health check. Nothing is asked after the login.
    write,  ///< A health check that writes a temporary file, and commits a WAL record locally.
    space,  ///< Whether it can write a temporary file in its data directory.
};

/// One look at one server, without I/O: logs in, asks what the server is, and leaves the connection
/// open and idle.
///
/// The driver sends output() after construction and after each on_bytes, until is_done. The
/// questions go out in one piece; only the first must be answered (are you in recovery?), so that a
/// server that knows no WAL positions (Aurora) or hides its control data still has a role. The
/// server is not trusted: everything is bounded.
class probe final : public server_talk {
public:
    /// `skipped`: observation::unsupported of an earlier probe. A test write fails without
    /// writing if an earlier one has been running for `write_limit` (zero: no limit).
    explicit probe(check_login login, look_for what = look_for::role, unsigned skipped = 0,
                   std::chrono::milliseconds write_limit = {});

    void on_bytes(std::span<const std::byte> bytes) override;

    /// What was learnt; `node` and `addresses` are the driver's to fill in. Once, after is_done.
    observation take_result();
    /// Whether the login has succeeded, and a test write was sent.
    bool is_writing() const { return is_writing_; }
    /// Runs a replication check on the same connection. Only after an answer.
    void ask_again(unsigned skipped);
    /// Runs a query with one column instead. Only after an answer.
    void ask_for_values(std::string_view sql);
    std::vector<std::string> take_values() { return std::move(values_); }
    /// Reads the system identifier separately if the server lacks the WAL functions.
    void require_identifier() { needs_identifier_ = true; }

    static constexpr std::size_t message_bytes_max = reply_frames::message_bytes_max;
    static constexpr std::size_t input_bytes_max = 1024 * 1024;
    static constexpr std::size_t receiver_count_max = 1'000;

private:
    enum question : std::size_t {
        q_recovery,
        q_position,
        q_history,
        q_receivers,
        q_limits,
        question_count,
        q_identifier = question_count,  // follows only if q_history has failed
    };

    void on_login_end(server_login::outcome reached) override;
    void on_answer_message(char type, std::span<const std::byte> body) override;
    error_code on_row(std::span<const std::byte> body) override;
    void on_refusal() override;
    void on_error(std::span<const std::byte> body);
    void on_ready();
    void ask();
    void ask_to_write();
    void take_columns(std::span<const reply_column> row);
    bool is_skipped(std::size_t which) const { return (skipped_ >> which & 1U) != 0; }
    void take_position(std::span<const reply_column> row);
    void take_activity(std::span<const reply_column> row);
    void take_history(std::span<const reply_column> row);
    void take_receiver(std::span<const reply_column> row);
    void take_limits(std::span<const reply_column> row);

    look_for what_;
    unsigned skipped_;
    std::chrono::milliseconds write_limit_;
    std::size_t input_bytes_ = 0;  // in all
    std::size_t question_ = q_recovery;
    bool role_is_known_ = false;
    bool role_has_changed_ = false;
    bool is_writing_ = false;
    bool has_limits_ = false;
    bool needs_identifier_ = false;
    observation result_;
    bool asks_for_values_ = false;
    std::vector<std::string> values_;
};

}  // namespace pgtorii::ha
