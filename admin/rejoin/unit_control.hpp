#pragma once

#include "core/runtime/loop/descriptor.hpp"

#include <string>
#include <string_view>

namespace pgtorii::admin::rejoin {

struct unit_state {
    bool is_changing = false;  ///< A job is queued or running, or the unit is masked.
    bool has_failed = false;
    bool is_owed_a_start = false;  ///< Its last start has failed, or see claim().
};

/// Parses the output of `systemctl show`.
unit_state parse_unit_state(std::string_view text);

/// Starts and stops one systemd unit, through a child process that stays root. The caller can then
/// give up that privilege, as it must before it reads files or runs programs of the database's
/// owner.
class unit_control {
public:
    /// Requires a process of root without other threads. All functions throw `failure`.
    explicit unit_control(const std::string& unit);

    unit_state state() { return parse_unit_state(ask(request::show)); }
    /// These two return when systemd's job has ended.
    void start() { ask(request::start); }
    void stop() { ask(request::stop); }
    /// Sets is_owed_a_start until the unit is active, or the host boots. stop() does that too.
    void claim() { ask(request::claim); }
    void reset_failure() { ask(request::reset); }
    bool is_connected() const { return child_.is_open(); }

private:
    enum class request : char { show = 'w', start = 'a', stop = 'o', reset = 'r', claim = 'c' };

    static std::string serve(request wanted, const std::string& unit);
    std::string ask(request wanted);

    runtime::descriptor child_;  // the child exits when this socket is closed
};

}  // namespace pgtorii::admin::rejoin
