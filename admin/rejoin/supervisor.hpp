#pragma once

#include "admin/problems/supervisor_reports.hpp"
#include "admin/rejoin/rejoin_plan.hpp"
#include "core/base/clock.hpp"

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

/// The loop that keeps the local server running as the cluster wants it. No I/O.
namespace pgtorii::admin::rejoin {

enum class server_condition : std::uint8_t {
    running,
    changing,  ///< Its unit is starting or stopping it.
    stopped,   ///< A person has stopped it cleanly, or it was not started since the boot.
    failed,    ///< It has crashed, its start has failed, or the supervisor has stopped it.
    missing,   ///< The data directory, or a part of it, is not there.
};

enum class named_primary : std::uint8_t {
    none,  ///< Also if no pgtorii answers.
    this_server,
    other_server,
};

struct host_facts {
    server_condition condition = server_condition::running;
    bool is_standby = false;            ///< Its data is complete, and it starts in recovery.
    bool is_primary = false;            ///< Its data is complete, and it starts as a primary.
    bool is_restart_requested = false;  ///< By `pgtorii restart-servers` or `set-parameter`.
    named_primary primary = named_primary::none;
    bool is_failover_running = false;
    bool is_left_alone = false;  ///< Failover is paused, or the server is detached or no backend.
    bool is_replaced = false;    ///< It runs as a primary, and the named one is its successor.
    bool is_stalled = false;     ///< It runs as a standby, and receives no WAL.
};

enum class supervision_step : std::uint8_t {
    rest,
    await_primary,  ///< This server cannot become a standby yet.
    ask_to_start,   ///< Start it as the primary if pgtorii permits that.
    restart,
    await_data,
    stop,
    examine,  ///< Stop it if a rejoin would help.
    start,    ///< Rejoin it, and start it if it is a standby then.
};

supervision_step next_step(const host_facts& facts);

struct rejoin_outcome {
    bool may_start = false;  ///< It is a standby that has not diverged.
    bool is_refused = false;
    std::string error{};  ///< Empty after a success.
};

/// What the supervisor observes and acts on. The functions throw std::exception.
class supervised_host {
public:
    virtual ~supervised_host() = default;

    virtual clock::time_point now() const = 0;
    virtual host_facts observe() = 0;
    virtual plan preview_rejoin() = 0;
    virtual rejoin_outcome rejoin() = 0;
    virtual void stop() = 0;
    virtual void start() = 0;
    /// Returns true if pgtorii has recorded that the server is restarted as the primary.
    virtual bool ask_to_start() = 0;
    /// Serves the request for a restart.
    virtual void restart() = 0;
    /// Called at least once in each round. Does not throw.
    virtual void announce(const problems::supervisor_activity& activity) = 0;
};

class supervisor {
public:
    /// pgtorii itself repoints the standbys after a failover, and gets this long to do it.
    static constexpr std::chrono::seconds stall_grace{20};
    static constexpr std::chrono::seconds retry_delay_max{30};
    /// A server that has worked for this long is no longer taken to be crashing repeatedly.
    static constexpr std::chrono::seconds stable_time{60};

    explicit supervisor(supervised_host& host) : host_(host) {}

    /// Observes the host, and takes at most one step. Returns true if the next should follow at
    /// once.
    bool run_once();

private:
    void note_progress(const host_facts& facts);
    bool take_step(supervision_step step);
    bool examine();
    bool stop(std::string_view reason);
    void start();
    void start_as_primary();
    void postpone(clock::duration least = {});
    void set_activity(problems::supervisor_state state, std::string text);

    supervised_host& host_;
    problems::supervisor_activity activity_;
    std::optional<clock::time_point> stalled_since_;
    std::optional<clock::time_point> working_since_;
    clock::time_point retry_at_{};
    clock::duration retry_delay_{};
};

}  // namespace pgtorii::admin::rejoin
