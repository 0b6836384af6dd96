#include "config/auth/ip_address.hpp"
#include "config/pgbouncer/pgbouncer_conversion.hpp"
#include "config/text/file_text.hpp"
#include "config/text/text.hpp"
#include "core/base/ascii.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <re2/re2.h>

#include <algorithm>
#include <array>
#include <set>

namespace pgtorii::config {
namespace {

/// The token of pool_hba.conf that matches this name and no other. Even in quotes, a leading slash
/// introduces a regular expression.
std::string hba_name(std::string_view name)
{
    const auto token = name.starts_with('/')
                           ? fmt::format("/^{}$", RE2::QuoteMeta({name.data(), name.size()}))
                           : std::string{name};
    std::string quoted{'"'};
    for (const char c : token) quoted += c == '"' ? std::string("\"\"") : std::string(1, c);
    return quoted + '"';
}

/// Returns the pool_hba.conf method for an auth_type.
std::string method_of(std::string_view auth_type, std::string_view ldap_options)
{
    if (auth_type == "plain") return "password";
    if (auth_type == "any") return "trust";
    if (auth_type == "pam") return "pam pamservice=pgbouncer";
    if (auth_type == "ldap") return fmt::format("ldap {}", ldap_options);
    return std::string{auth_type};
}

/// Splits `text` at unquoted separators, and stops at a comment.
std::vector<std::string> hba_parts(std::string_view text, std::string_view separators)
{
    std::vector<std::string> parts{""};
    bool is_quoted = false;
    for (const char c : text) {
        if (c == '"') is_quoted = !is_quoted;
        if (!is_quoted && c == '#') break;
        // A list continues after a comma that is followed by a space.
        if (is_quoted || !separators.contains(c))
            parts.back() += c;
        else if (!parts.back().ends_with(','))
            parts.emplace_back();
    }
    std::erase(parts, "");
    return parts;
}

bool is_hba_method(std::string_view field)
{
    constexpr std::array<std::string_view, 9> methods{
        "trust", "reject", "md5", "password", "scram-sha-256", "peer", "cert", "ldap", "pam"};
    return std::ranges::contains(methods, field);
}

/// Returns true if PgBouncer can match clients against this address. `next` may be its netmask.
bool is_plain_network(const std::string& field, const std::string& next)
{
    const auto slash = field.find('/');
    const auto address = ip_address::parse(field.substr(0, slash));
    if (!address) return false;
    const auto bytes = address->bytes();
    const auto mask = ip_address::parse(next);
    const auto bits =
        slash == field.npos ? std::nullopt : parse_ini_integer(field.substr(slash + 1));
    if (!bits && (!mask || mask->bytes().size() != bytes.size())) return false;
    // An address with bits outside the mask matches no client in PgBouncer, but the whole network
    // in pgtorii.
    for (std::size_t i = 0; i < bytes.size(); ++i) {
        const auto kept = bits ? 0xff00 >> std::clamp(*bits - static_cast<std::int64_t>(8 * i),
                                                      std::int64_t{0}, std::int64_t{8})
                               : mask->bytes()[i];
        if ((bytes[i] & ~kept) != 0) return false;
    }
    return true;
}

/// Returns the part of a record that matches more clients in pgtorii than in PgBouncer 1.18, or an
/// empty string.
std::string unsupported_part(const std::vector<std::string>& fields, std::size_t method_at)
{
    for (const std::size_t at : {1U, 2U}) {
        for (auto& name : hba_parts(fields[at], ",")) {
            if (name.starts_with('+') || name.starts_with('/') || name.starts_with("\"/") ||
                name == "samerole" || name == "samegroup")
                return name;
        }
    }
    if (fields[0] == "local") return {};
    if (fields[0] != "host" && fields[0] != "hostssl" && fields[0] != "hostnossl") return fields[0];
    return method_at > 3 && is_plain_network(fields[3], fields[4]) ? "" : fields[3];
}

std::string rejecting_record(const std::vector<std::string>& fields, std::size_t method_at)
{
    return fmt::format("{} reject", fmt::join(std::span{fields}.first(method_at), " "));
}

class hba_converter {
public:
    hba_converter(pgbouncer_conversion& conversion, const pgbouncer_cluster& cluster,
                  const std::vector<std::string>& users)
        : conversion_(conversion),
          databases_(cluster.databases),
          users_(users),
          auth_type_(lower_case(conversion.value("auth_type")))
    {
        for (const auto* const each : databases_) {
            if (uses_first_lookup(conversion, cluster, *each)) auth_query_databases_.insert(each);
        }
        const auto tls = lower_case(conversion.value("client_tls_sslmode"));
        requires_certificate_ = tls.starts_with("verify");
        requires_tls_ = tls == "require" || requires_certificate_ || auth_type_ == "cert";
    }

    std::string from_auth_type()
    {
        const auto method = method_of(auth_type_, conversion_.value("auth_ldap_options"));
        const auto [is_rest_limited, others] = limit_of(method, {"all"});
        auto text = fmt::format("# auth_type = {}\n", printable(auth_type_));
        if (!others.empty()) {
            const auto names = fmt::format("{}", fmt::join(others, ","));
            text += records(names, !is_rest_limited, method);
            if (!is_rest_limited) text += records(names, false, "reject");
        }
        return text + records("all", is_rest_limited, method);
    }

    std::string from_file(const hba_source& rules)
    {
        auto text = fmt::format("# auth_hba_file = {}\n", printable(rules.path));
        file_text lines(rules.text);
        ini_entry place{{}, {}, {}, rules.path, 0};
        while (const auto line = lines.next_line()) {
            ++place.line;
            text += converted_record(*line, place) + '\n';
        }
        return text;
    }

private:
    /// The databases in which a method must be restricted to the users in auth_file.
    struct user_limit {
        bool is_default = false;  // The restriction applies by default.
        /// The databases to which `is_default` does not apply.
        std::vector<std::string> exceptions;
    };

    /// Returns the databases in which `method` must be restricted to the users in auth_file.
    /// `named` lists the databases of the HBA record.
    user_limit limit_of(std::string_view method, const std::vector<std::string>& named) const
    {
        const auto is_limited = [&](const pgbouncer_database* each) {
            return auth_type_ != "any" && requires_auth_file_user(*each, method);
        };
        const auto has = [&](std::string_view name) { return std::ranges::count(named, name) > 0; };
        const bool is_indirect =
            has("sameuser") ||
            std::ranges::any_of(named, [](const auto& each) { return each.starts_with('@'); });
        const auto fallback = std::ranges::find_if(databases_, &pgbouncer_database::is_fallback);
        user_limit limit;
        limit.is_default = fallback != databases_.end() && !is_indirect
                               ? is_limited(*fallback)
                               : std::ranges::any_of(databases_, is_limited);
        for (const auto* const each : databases_) {
            auto name = hba_name(each->name());
            if (!each->is_fallback() && is_limited(each) != limit.is_default &&
                (has("all") || has(each->name()) || has(name)))
                limit.exceptions.push_back(std::move(name));
        }
        return limit;
    }

    /// Returns true if this method would accept users that PgBouncer rejects because neither
    /// auth_file nor auth_query has them. In pgtorii, auth_query applies to all databases or to
    /// none.
    bool requires_auth_file_user(const pgbouncer_database& database, std::string_view method) const
    {
        if (method.starts_with("pam") || method.starts_with("ldap") || method == "reject")
            return false;
        const bool has_no_password = method == "trust" || method == "cert";
        // With user= in the entry, the server never checks that the client's user exists.
        if (auth_query_databases_.contains(&database))
            return has_no_password && !database.option("user").empty();
        return has_no_password || method == "password" || !auth_query_databases_.empty();
    }

    /// Returns the users in auth_file that match a user field of auth_hba_file.
    std::string auth_file_users_in(std::string_view field) const
    {
        const auto named = hba_parts(field, ",");
        const auto has = [&named](const std::string& name) {
            return std::ranges::contains(named, name);
        };
        std::vector<std::string> kept;
        for (const auto& each : users_) {
            if (has("all") || has(each) || has(hba_name(each))) kept.push_back(hba_name(each));
        }
        return fmt::format("{}", fmt::join(kept, ","));
    }

    std::string records(const std::string& databases, bool is_limited,
                        const std::string& method) const
    {
        const auto users = is_limited ? auth_file_users_in("all") : "all";
        if (users.empty()) return "# auth_file has no users: all clients are rejected.\n";
        std::string text;
        if (auth_type_ != "cert") text += fmt::format("local {} {} {}\n", databases, users, method);
        const bool needs_client_cert = requires_certificate_ && method != "reject";
        return text + fmt::format("{} {} {} all {}{}\n", requires_tls_ ? "hostssl" : "host",
                                  databases, users, method,
                                  needs_client_cert ? " clientcert=verify-ca" : "");
    }

    std::string converted_record(std::string_view line, const ini_entry& place)
    {
        auto fields = hba_parts(line, " \t");
        if (fields.empty()) return std::string{line};
        if (line.contains('@'))
            conversion_.warn(place, "the line may refer to another file, which is not copied",
                             "Copy that file to the directory of pool_hba.conf.");
        std::size_t at = 3;
        while (at < fields.size() && !is_hba_method(fields[at])) ++at;
        if (at >= fields.size()) {
            conversion_.warn(place,
                             "the line is not a valid PgBouncer record and is commented out");
            return fmt::format("# {}", line);
        }
        if (const auto part = unsupported_part(fields, at);
            !part.empty() && fields[at] != "reject") {
            conversion_.warn(
                place,
                fmt::format("the line is commented out: PgBouncer may ignore it because of {}",
                            in_quotes(part)),
                "To accept these clients, uncomment the line in pool_hba.conf.");
            return fmt::format("# {}", line);
        }
        if (fields[0] == "hostnossl" && requires_tls_)
            return fmt::format("# TLS is required: {}", line);
        if (fields[0] == "host" && requires_tls_) fields[0] = "hostssl";
        if (fields[at] == "peer") {
            conversion_.warn(place,
                             "peer authentication is not supported: these clients are refused",
                             "To authenticate them by password, write md5 in pool_hba.conf.");
            return rejecting_record(fields, at) + "  # was: peer";
        }
        if (fields[0] == "hostssl" && requires_certificate_ && fields[at] != "reject" &&
            fields[at] != "cert")
            fields.emplace_back("clientcert=verify-ca");
        const auto limit = limit_of(fields[at], hba_parts(fields[1], ","));
        const auto rest = record_of(fields, at, limit.is_default);
        if (!limit.exceptions.empty()) {
            fields[1] = fmt::format("{}", fmt::join(limit.exceptions, ","));
            return record_of(fields, at, !limit.is_default) + '\n' + rest;
        }
        if (limit.is_default && !auth_query_databases_.empty())
            conversion_.warn(
                place, "the record applies only to the users in auth_file",
                "Add the auth_query users to pool_hba.conf, for the databases that used "
                "auth_query.");
        return rest;
    }

    std::string record_of(std::vector<std::string> fields, std::size_t method_at,
                          bool is_limited) const
    {
        if (!is_limited) return fmt::format("{}", fmt::join(fields, " "));
        // Reject the other users, so that they do not match a later record.
        auto others = rejecting_record(fields, method_at);
        fields[2] = auth_file_users_in(fields[2]);
        return fields[2].empty() ? others : fmt::format("{}\n{}", fmt::join(fields, " "), others);
    }

    pgbouncer_conversion& conversion_;
    const std::vector<const pgbouncer_database*>& databases_;
    const std::vector<std::string>& users_;
    std::set<const pgbouncer_database*> auth_query_databases_;
    std::string auth_type_;
    bool requires_tls_ = false;
    bool requires_certificate_ = false;
};

}  // namespace

std::string convert_hba(pgbouncer_conversion& conversion, const pgbouncer_cluster& cluster,
                        const std::vector<std::string>& users,
                        const std::optional<hba_source>& hba_file_rules)
{
    hba_converter converter{conversion, cluster, users};
    return hba_file_rules ? converter.from_file(*hba_file_rules) : converter.from_auth_type();
}

}  // namespace pgtorii::config
