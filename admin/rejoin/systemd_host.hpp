#pragma once

#include "admin/rejoin/local_server.hpp"
#include "admin/rejoin/proxy_report.hpp"
#include "admin/rejoin/supervisor.hpp"
#include "admin/rejoin/unit_control.hpp"

#include <iosfwd>
#include <string>

namespace pgtorii::admin::rejoin {

/// The real host of the supervisor: a data directory, its systemd unit, and pgtorii's PCP ports.
class systemd_host final : public supervised_host {
public:
    /// `unit` and `log` must outlive this object.
    systemd_host(options opts, unit_control& unit, std::ostream& log);

    clock::time_point now() const override { return clock::now(); }
    host_facts observe() override;
    plan preview_rejoin() override;
    rejoin_outcome rejoin() override;
    void stop() override;
    void start() override;
    bool ask_to_start() override;
    void restart() override;
    void announce(const problems::supervisor_activity& activity) override;

private:
    bool finds_directory();
    bool starts_as_standby() const;
    bool has_complete_data() const;
    bool is_restart_requested() const;
    server_condition observe_without_data();
    void record_storage();
    server_condition observe_server();
    void observe_cluster(host_facts& facts);
    void on_output_line(std::string_view line);
    void send_activity(const problems::supervisor_activity& activity);

    options opts_;
    unit_control& unit_;
    std::ostream& log_;
    fs::path directory_;
    std::string port_;
    bool is_starting_ = false;
    bool has_storage_failed_ = false;  // the last update of the storage map has failed
    std::string node_id_;              // as of the last answer of a pgtorii
    bool is_left_alone_ = true;        // likewise, and assumed before the first
    std::string silence_cause_;        // why no pgtorii answers; empty if one does
    problems::supervisor_activity logged_;
    problems::supervisor_activity sent_;
    clock::time_point sent_at_{};
};

}  // namespace pgtorii::admin::rejoin
