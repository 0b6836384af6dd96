#pragma once

#include "admin/rejoin/action_context.hpp"
#include "admin/rejoin/proxy_report.hpp"

#include <exception>
#include <iosfwd>
#include <optional>
#include <string>

namespace pgtorii::admin::rejoin {

/// Prints an error with its hint, but without passwords.
void report_error(const std::exception& error, std::ostream& terminal);

/// One run that makes the local server a standby of the primary. It needs the privileges of the
/// data directory's owner.
class rejoiner {
public:
    rejoiner(options opts, std::ostream& out, std::ostream& terminal);

    /// Throws `failure`; `refusal` if only a person can decide.
    void run();
    /// After run() has thrown: returns true if the server must stay down.
    bool forbids_start() const { return forbids_start_; }
    /// Returns what run() would do. The server may be running, so the result is only an estimate.
    plan preview();

private:
    struct found_primary {
        proxy_report report;
        primary_server source;
        primary_facts facts;
    };

    bool is_unattended() const { return !opts_.supervised_unit.empty(); }
    bool provide_data();
    std::string unattended_obstacle(const local_server& server) const;
    std::optional<found_primary> find_primary(const local_server& server);
    local_facts examine(const local_server& server, found_primary& found,
                        const standby_settings& standby) const;
    bool attempt(const local_server& server);
    void preserve_files(const action_context& context);
    bool perform(const action_context& context);
    bool try_rewind(const action_context& context);

    options opts_;
    std::ostream& out_;
    std::ostream& terminal_;
    bool forbids_start_ = false;
    std::string failed_rewind_source_;  ///< The primary from which pg_rewind has failed.
};

}  // namespace pgtorii::admin::rejoin
