#pragma once

#include "admin/show/console_tables.hpp"
#include "core/operations.hpp"
#include "core/session/worker/console_question.hpp"
#include "protocol/writer.hpp"

#include <string>
#include <string_view>

namespace pgtorii::admin {

/// PgBouncer's console: the commands, columns and words of its version 1.18, for its monitors and
/// for the habits of its users. Belongs to the control thread.
class console {
public:
    /// `gate` must outlive this object.
    explicit console(core::operations& gate) : gate_(gate) {}

    /// Begins to take the figures that averages are made of.
    void start();
    /// The answer as messages, without ReadyForQuery.
    runtime::awaitable<std::string> answer(core::console_question asked);

private:
    runtime::awaitable<> sample();
    runtime::awaitable<> show(std::string_view what, protocol::message_buffer& out);
    runtime::awaitable<std::string> act(const core::console_question& asked, std::string verb,
                                        std::string database, protocol::message_buffer& out);
    runtime::awaitable<std::string> pause(const core::console_question& asked,
                                          std::string database);
    std::string resume(const std::string& database);
    bool knows(const std::string& database) const;

    core::operations& gate_;
    stats_period period_;
};

}  // namespace pgtorii::admin
