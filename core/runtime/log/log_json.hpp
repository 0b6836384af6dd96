#pragma once

#include "core/runtime/log/log_text.hpp"

#include <string>

namespace pgtorii::runtime::log {

/// Appends an entry as a JSON object on one line, which is valid UTF-8 for any input. Omits empty
/// fields, applies `verbosity` as append_entry() does, and increments `when.line`. Source:
/// PostgreSQL, runtime-config-logging, "Using JSON-Format Log Output", for the keys.
void append_json(std::string& out, line_prefix::moment& when, config::message_level level,
                 const origin& from, const entry& what, config::verbosity verbosity,
                 const std::source_location& where);

}  // namespace pgtorii::runtime::log
