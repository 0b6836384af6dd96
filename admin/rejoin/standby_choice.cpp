#include "admin/rejoin/standby_choice.hpp"

#include "admin/rejoin/rejoin_failure.hpp"

#include <fmt/format.h>

#include <cstdlib>
#include <ostream>
#include <utility>

namespace pgtorii::admin::rejoin {
namespace {

/// Adds libpq's environment variables to the options, because the server will not have this
/// environment.
ha::conninfo_options with_environment(ha::conninfo_options login)
{
    constexpr std::pair<const char*, const char*> variables[] = {{"user", "PGUSER"},
                                                                 {"password", "PGPASSWORD"},
                                                                 {"passfile", "PGPASSFILE"},
                                                                 {"sslmode", "PGSSLMODE"},
                                                                 {"sslrootcert", "PGSSLROOTCERT"},
                                                                 {"sslcert", "PGSSLCERT"},
                                                                 {"sslkey", "PGSSLKEY"},
                                                                 {"sslcrl", "PGSSLCRL"}};
    for (const auto& [name, variable] : variables) {
        if (const char* const value = std::getenv(variable)) login.try_emplace(name, value);
    }
    return login;
}

/// Whether the replication slot belongs to one of this server's standbys that does not follow the
/// new primary yet. If pgtorii has copied such a slot to the primary, it has also created the slot
/// `substitute` there.
bool is_slot_reserved_for_standby(const local_server& server, const primary_server& source,
                                  const std::string& slot, const std::string& substitute)
{
    return !slot.empty() && !server.is_standby() &&
           fs::exists(server.directory() / "pg_replslot" / slot) &&
           (!source.has_slot(slot) || source.has_slot(substitute));
}

}  // namespace

standby_choice::standby_choice(const options& opts, const local_server& server,
                               const primary_server& source, const proxy_report& report)
    : opts_(opts),
      server_(server),
      source_(source),
      report_(report),
      local_backend_(report.local_backend(server.setting("port"))),
      settings_(make_standby_settings(server.settings(), opts, with_environment(opts.source),
                                      report.primary()->address,
                                      local_backend_ ? local_backend_->application_name : ""))
{
    if (!local_backend_) return;
    // Use the node's default replication slot if primary_slot_name was copied from another standby.
    if (opts.slot.empty() &&
        (is_slot_taken() || is_slot_reserved_for_standby(server, source, settings_.slot,
                                                         local_backend_->default_slot())))
        settings_.slot = local_backend_->default_slot();
    if (report.has_synchronous_mode && !local_backend_->application_name.empty())
        settings_.conninfo["application_name"] = local_backend_->application_name;
}

void standby_choice::complete(std::ostream& terminal)
{
    // The primary still has the settings from its time as a standby.
    std::vector others{source_.read_standby_settings(report_.primary()->address)};
    for (const auto& each : report_.backends) {
        if (each.is_up && !each.is_primary && &each != local_backend_)
            others.push_back(source_.read_standby_settings(each.address));
    }
    choose_login(others);
    choose_slot(others);
    if (is_slot_taken())
        throw failure{fmt::format("replication slot \"{}\" is in use", settings_.slot),
                      "Name another one with --slot."};
    const auto name = settings_.conninfo.find("application_name");
    if (name == settings_.conninfo.end()) {
        if (!local_backend_)
            terminal << "WARNING:  the standby has no name of its own; use --application-name\n";
    } else if (!opts_.application_name.empty() && name->second != opts_.application_name) {
        terminal << "WARNING:  --application-name is ignored because of synchronous_mode\n";
    }
}

/// Whether another client of the primary uses the chosen replication slot.
bool standby_choice::is_slot_taken() const
{
    if (settings_.slot.empty()) return false;
    if (!server_.is_standby()) return source_.is_slot_in_use(settings_.slot, {});
    // Ignore a user of the slot with this standby's name: the primary may not have noticed yet that
    // this standby is gone.
    const auto name = settings_.conninfo.find("application_name");
    return name != settings_.conninfo.end() && source_.is_slot_in_use(settings_.slot, name->second);
}

void standby_choice::choose_slot(const std::vector<standby_settings>& others)
{
    const bool has_streamed = server_.is_standby() && !server_.setting("primary_conninfo").empty();
    if (!local_backend_ || !opts_.slot.empty() || has_streamed) return;
    const auto slot = local_backend_->default_slot();
    if ((needs_default_slot(settings_.slot, others) && source_.can_create_slot(slot)) ||
        (settings_.slot.empty() && source_.has_slot(slot)))
        settings_.slot = slot;
}

void standby_choice::choose_login(const std::vector<standby_settings>& others)
{
    std::string errors;
    for (auto& each : logins_to_try(server_.settings(), opts_, settings_.conninfo, others)) {
        const auto error = source_.replication_error(each);
        if (!error) {
            settings_.conninfo = std::move(each);
            return;
        }
        errors += (errors.empty() ? "" : "\n") + *error;
    }
    throw failure{"could not open a replication connection to the primary: " + errors,
                  "Check its pg_hba.conf and the password file, or use --replication-user."};
}

}  // namespace pgtorii::admin::rejoin
