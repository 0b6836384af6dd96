#pragma once

#include "ha/client/server_talk.hpp"
#include "ha/recovery/recovery_plan.hpp"

#include <optional>
#include <span>
#include <string_view>
#include <utility>

namespace pgtorii::ha {

/// The queries of an online recovery on the primary. They call functions of the extension
/// pgpool_recovery, each of which runs a script from the primary's data directory and waits for it.
/// refusal() has the error of the last call.
class recovery_queries final : public server_talk {
public:
    explicit recovery_queries(check_login login) : server_talk(std::move(login)) {}

    /// Disables the server's statement timeouts, because a base backup may take hours.
    void disable_timeouts();
    void run_first_stage(const recovery_plan& plan);
    void start_target(const recovery_plan& plan);

private:
    using parameters = std::span<const std::optional<std::string_view>>;

    void call(std::string_view text, parameters values);
    error_code on_row(std::span<const std::byte>) override { return {}; }
    void on_refusal() override {}
};

}  // namespace pgtorii::ha
