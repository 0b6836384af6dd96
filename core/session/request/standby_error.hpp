#pragma once

#include <cstdint>
#include <string_view>

namespace pgtorii::core {

/// Why a standby raises an error that the primary may not raise.
enum class standby_error : std::uint8_t {
    none,
    refusal,   ///< The statement cannot run during recovery.
    conflict,  ///< The statement or its connection conflicted with recovery.
};

/// Classifies an error of a standby by fields that lc_messages does not affect. `routine` is the
/// function in PostgreSQL's source that has raised the error.
standby_error classify_standby_error(std::string_view sqlstate, std::string_view routine = {});

}  // namespace pgtorii::core
