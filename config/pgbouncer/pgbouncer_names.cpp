#include "config/pgbouncer/pgbouncer_conversion.hpp"
#include "config/text/text.hpp"
#include "core/base/ascii.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <set>

namespace pgtorii::config {
namespace {

class name_converter {
public:
    name_converter(pgbouncer_conversion& conversion, const pgbouncer_cluster& cluster)
        : conversion_(conversion),
          cluster_(cluster)
    {
    }

    void run()
    {
        std::vector<const pgbouncer_database*> served;
        auto refused = cluster_.others;
        for (const auto* const each : cluster_.databases)
            (is_usable(*each) ? served : refused).push_back(each);
        const auto fallback = std::ranges::find_if(served, &pgbouncer_database::is_fallback);
        const bool has_fallback = fallback != served.end();
        if (served.empty() && !cluster_.databases.empty())
            conversion_.fail(*cluster_.databases.front()->entry, "no database accepts clients");
        // The fallback entry "*" never applies to a name with its own entry, even if that entry is
        // not imported.
        std::vector<std::string> names;
        for (const auto* const each : has_fallback ? refused : served)
            names.push_back(validated_name(*each, each->name()));
        write(has_fallback ? "denied_database_list" : "allowed_database_list", names,
              has_fallback ? "entries of [databases] that are not imported"
                           : "the entries of [databases]");
        const auto* const fallback_entry = has_fallback ? *fallback : nullptr;
        write("database_alias_list", pairs_of("dbname", served, fallback_entry),
              "dbname in [databases]");
        write("server_user_list", pairs_of("user", served, fallback_entry), "user in [databases]");
        warn_of_standby_lines(served);
    }

private:
    bool is_usable(const pgbouncer_database& database)
    {
        if (lower_case(conversion_.value("auth_type")) != "any" || !database.option("user").empty())
            return true;
        conversion_.warn(
            *database.entry,
            fmt::format("database {} is not imported: with auth_type = any it needs a user",
                        in_quotes(database.name())));
        return false;
    }

    /// Returns `name`, and reports an error if a list parameter would misread it. That could grant
    /// access to another database.
    std::string validated_name(const pgbouncer_database& database, std::string_view name)
    {
        if (name.find_first_of(",:'\\") != name.npos || trimmed(name) != name) {
            conversion_.fail(
                *database.entry,
                fmt::format("cannot write the name {} to pgpool.conf", in_quotes(name)),
                "Remove the line. A name cannot contain a comma, colon, quote or backslash.");
        }
        return std::string{name};
    }

    /// Returns "name:value" for each entry with this option, and "name:*" for each entry that must
    /// not inherit it from the fallback.
    std::vector<std::string> pairs_of(std::string_view option,
                                      const std::vector<const pgbouncer_database*>& served,
                                      const pgbouncer_database* fallback)
    {
        const bool has_default = fallback && !fallback->option(option).empty();
        std::vector<std::string> pairs;
        for (const auto* const each : served) {
            auto value = each->option(option);
            if (value == "*") conversion_.fail(*each->entry, fmt::format("{} cannot be *", option));
            if (option == "dbname" && value == each->name()) value = {};
            if (value.empty() && !has_default) continue;
            pairs.push_back(fmt::format("{}:{}", validated_name(*each, each->name()),
                                        value.empty() ? "*" : validated_name(*each, value)));
        }
        return pairs;
    }

    void write(const std::string& parameter, const std::vector<std::string>& items,
               std::string comment)
    {
        if (items.empty()) return;
        const auto count = conversion_.diagnostics().size();
        conversion_.add(parameter, fmt::format("{}", fmt::join(items, ",")), std::move(comment));
        if (conversion_.diagnostics().size() > count)
            conversion_.diagnostics().back().level = severity::error;
    }

    /// Warns that a [databases] entry for a standby is no longer read-only, because pgtorii sends
    /// its writes to the primary. The file does not show which server is the standby, so each
    /// server gets a warning.
    void warn_of_standby_lines(const std::vector<const pgbouncer_database*>& served)
    {
        if (cluster_.servers.size() < 2) return;
        std::set<std::string> warned_servers;
        for (const auto* const each : served) {
            if (!warned_servers.insert(each->servers.front().key()).second) continue;
            conversion_.warn(
                *each->entry,
                fmt::format("writes to {} go to the primary, even if {} is a standby",
                            in_quotes(each->name()), each->servers.front().text()),
                "If its clients must be read-only, revoke their write privileges in PostgreSQL.");
        }
    }

    pgbouncer_conversion& conversion_;
    const pgbouncer_cluster& cluster_;
};

}  // namespace

void convert_names(pgbouncer_conversion& conversion, const pgbouncer_cluster& cluster)
{
    name_converter{conversion, cluster}.run();
}

}  // namespace pgtorii::config
