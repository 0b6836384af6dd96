#pragma once

#include "config/parameters/settings.hpp"
#include "core/base/clock.hpp"

#include <cstdint>
#include <source_location>
#include <stdexcept>
#include <string_view>

/// The server log, in Pgpool-II's form (each line begins with log_line_prefix, and continuation
/// lines begin with a tab) or as JSON. One per process; every function may be called on any thread.
namespace pgtorii::runtime::log {

/// Who speaks: what the escapes of log_line_prefix print, and JSON entries hold. The views are read
/// during the call only.
struct origin {
    std::string_view application = "main";   ///< %a; empty prints "[unknown]".
    std::string_view process_kind = "MAIN";  ///< %P
    std::string_view user = {};              ///< %u; default-constructed: outside of a session.
    std::string_view database = {};          ///< %d; the same.
    std::uint32_t session = 0;          ///< %c: what the client takes for its process id; 0: none.
    std::string_view remote_host = {};  ///< %h, and %r with the port. Empty: no client.
    int remote_port = 0;                ///< 0: a Unix socket.
};

/// What is said. Empty parts are left out. Control characters are made visible and a newline is
/// followed by a tab, so a client's text can forge no line.
struct entry {
    std::string_view message;
    std::string_view detail = {};
    std::string_view hint = {};
    std::string_view context = {};
    std::string_view sqlstate = {};  ///< For JSON alone.
    /// A parameter asks for each entry of this kind: it is neither held back nor changed.
    bool is_asked_for = false;
};

/// Whether log_min_messages lets this level through: one relaxed load. Ask first where building the
/// text costs something.
bool enabled(config::message_level level);

/// Writes an entry to all destinations, if its level is enabled. Blocks while a destination blocks.
/// A flood of equal messages is cut short and counted: see `repeats`. Of passwords in connection
/// strings, URLs and commands only stars are written.
void write(config::message_level level, const origin& from, const entry& what,
           std::source_location where = std::source_location::current());

/// The same for a session, whose log_min_messages and log_error_verbosity may be its own.
void write(config::message_level level, const origin& from, const entry& what,
           const config::settings& of_session, std::source_location where);

/// Tells how many equal messages were held back, for each flood whose interval is over by `now`. To
/// be called once a second, and with time_point::max() at the end.
void tell_repeats(clock::time_point now);

/// A destination that can't be opened.
class bad_destination : public std::runtime_error {
public:
    using std::runtime_error::runtime_error;
};

/// Takes over the logging parameters, at start and at each reload. Before the first call, messages
/// from WARNING up go to standard error. With logging_collector, standard error itself becomes the
/// log file, so that what scripts and crashes print is there too.
/// Throws bad_destination when the log file can't be opened; then the destinations are as before.
void configure(const config::settings& values);

/// Opens the log file that is due now, by name and in append mode, as pcp_log_rotate does. A
/// failure is logged and the old file kept. Without a log file it does nothing.
void rotate();

}  // namespace pgtorii::runtime::log
