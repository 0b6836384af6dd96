#pragma once

#include "ha/causal/ticket_history.hpp"
#include "ha/client/server_talk.hpp"

#include <cstdint>
#include <optional>
#include <set>
#include <span>
#include <string_view>
#include <utility>

namespace pgtorii::ha {

/// The conversation of the sampler with one server: questions for a WAL position. A server that
/// gives an error instead of an answer (it is a standby by now, the user may not see it) has no
/// position.
class position_talk final : public server_talk {
public:
    explicit position_talk(check_login login) : server_talk(std::move(login)) {}

    /// Asks for the insert position (a primary) or the replay position (a standby), with its
    /// timeline. `with_snapshot` adds the other members of wal_position.
    void ask(bool of_primary, bool with_snapshot = false);
    /// The answer to the last question. Nullopt: the server has none.
    std::optional<wal_position> position() const { return position_; }

private:
    void on_answer_message(char type, std::span<const std::byte> body) override;
    error_code on_row(std::span<const std::byte> body) override;
    void on_refusal() override { position_.reset(); }

    bool asks_primary_ = false;
    bool may_prepare_ = true;
    bool may_identify_ = true;
    bool is_identified_ = false;
    bool was_denied_ = false;  // the last error was about a privilege or a missing function
    std::set<std::string_view> prepared_;        // on this connection
    std::optional<std::uint64_t> crash_marker_;  // no connection outlives a crash
    std::optional<wal_position> position_;
};

}  // namespace pgtorii::ha
