#pragma once

#include "core/runtime/loop/descriptor.hpp"

#include <boost/json/object.hpp>

#include <chrono>
#include <filesystem>
#include <stdexcept>
#include <string>
#include <string_view>
#include <sys/types.h>

namespace pgtorii::admin {

/// The running pgtorii could not be reached, or did not answer.
class control_failure : public std::runtime_error {
public:
    explicit control_failure(const std::string& message, std::string hint_text = {},
                             bool absent = false)
        : std::runtime_error(message),
          hint(std::move(hint_text)),
          is_absent(absent)
    {
    }
    std::string hint;
    /// No process listens on the control socket. Pgpool-II or an older pgtorii may still be
    /// running.
    bool is_absent;
};

struct control_response {
    unsigned status = 0;       ///< The HTTP status.
    boost::json::object body;  ///< After a failure: "error", and perhaps "detail".
};

/// Calls REST routes of the running process over its control socket. Every function blocks, and
/// throws control_failure. The process closes a connection that is idle for a minute.
class control_client {
public:
    /// Connects to the process that runs with `config_file`, an absolute path. The file may have
    /// errors, be incomplete or be missing.
    explicit control_client(const std::filesystem::path& config_file);

    /// Waits up to 30 seconds for the response.
    control_response get(std::string_view path);
    /// Waits indefinitely, because the process applies its own timeout to each operation.
    control_response post(std::string_view path, const boost::json::object& body = {});

    /// Returns the ID of the pgtorii process, or zero if it is in another PID namespace.
    pid_t pid() const { return pid_; }

private:
    control_response call(std::string_view request, std::chrono::milliseconds timeout);
    void wait_for(short events, std::chrono::milliseconds timeout) const;

    runtime::descriptor socket_;
    pid_t pid_ = 0;
};

}  // namespace pgtorii::admin
