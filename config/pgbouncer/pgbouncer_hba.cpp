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
    // PgBouncer never matches an IPv4 client against an IPv4-mapped address.
    if (!address || (address->is_ipv4() && field.contains(':'))) return false;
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

/// To PgBouncer, such a token is a literal name. pgtorii would have to ask a server about roles.
bool is_role_token(std::string_view token)
{
    return token.starts_with('+') || token == "samerole" || token == "samegroup";
}

/// Returns the part of a record that matches more clients in pgtorii than in PgBouncer, or an empty
/// string.
std::string unsupported_part(const std::vector<std::string>& fields, std::size_t method_at)
{
    if (fields[method_at] == "pam") return "pam";
    for (auto at = method_at + 1; at < fields.size() && fields[method_at] != "ldap"; ++at) {
        if (at > method_at + 1 || !fields[at].starts_with("map="))
            return fields[at].substr(0, fields[at].find('=', 1));
    }
    for (const std::size_t at : {1U, 2U}) {
        for (auto& name : hba_parts(fields[at], ",")) {
            if (is_role_token(name) || name.starts_with('/') || name.starts_with("\"/"))
                return name;
        }
    }
    if (fields[0] == "local") return {};
    if (fields[0] != "host" && fields[0] != "hostssl" && fields[0] != "hostnossl") return fields[0];
    if (method_at == 3) return fields[3];
    return fields[3] == "all" || is_plain_network(fields[3], fields[4]) ? "" : fields[3];
}

std::string rejecting_record(const std::vector<std::string>& fields, std::size_t method_at)
{
    return fmt::format("{} reject", fmt::join(std::span{fields}.first(method_at), " "));
}

class hba_converter {
public:
    hba_converter(pgbouncer_conversion& conversion, std::span<const pgbouncer_line> databases,
                  const std::vector<std::string>& users)
        : conversion_(conversion),
          databases_(databases),
          users_(users),
          auth_type_(lower_case(conversion.value("auth_type")))
    {
        const auto tls = lower_case(conversion.value("client_tls_sslmode"));
        requires_certificate_ = tls.starts_with("verify");
        requires_tls_ = tls == "require" || requires_certificate_ || auth_type_ == "cert";
    }

    converted_hba from_auth_type()
    {
        const auto& place = conversion_.place_of("auth_type");
        const auto method = method_of(auth_type_, conversion_.value("auth_ldap_options"));
        const auto [is_rest_limited, others] = limit_of(method, {"all"});
        converted_hba made{place.file};
        append(made, fmt::format("# auth_type = {}\n", printable(auth_type_)), place.line);
        if (!others.empty()) {
            const auto names = fmt::format("{}", fmt::join(others, ","));
            append(made, records(names, !is_rest_limited, method), place.line);
            if (!is_rest_limited) append(made, records(names, false, "reject"), place.line);
        }
        append(made, records("all", is_rest_limited, method), place.line);
        append(made, records("replication", limit_of(method, {"replication"}).is_default, method),
               place.line);
        return made;
    }

    converted_hba from_file(const std::string& path, std::string_view rules)
    {
        converted_hba made{path};
        append(made, fmt::format("# auth_hba_file = {}\n", printable(path)), 0);
        file_text lines(rules);
        ini_entry place{{}, {}, {}, path, 0};
        bool has_record = false;
        while (const auto line = lines.next_line()) {
            ++place.line;
            const auto converted = converted_record(*line, place);
            has_record |= !hba_parts(converted, " \t").empty();
            append(made, converted + '\n', place.line);
        }
        if (has_record) return made;
        place.line = 0;
        conversion_.warn(place, "the file has no valid record: no client can log in");
        append(made, "local all all reject\n", 0);
        return made;
    }

private:
    static void append(converted_hba& to, const std::string& lines, std::size_t source_line)
    {
        to.text += lines;
        to.source_lines.insert(to.source_lines.end(),
                               static_cast<std::size_t>(std::ranges::count(lines, '\n')),
                               source_line);
    }

    static bool needs_no_password(std::string_view method)
    {
        return method == "trust" || method == "cert" || method == "peer";
    }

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
        if (auth_type_ == "any") return {};
        const auto is_limited = [&](const pgbouncer_line& each) {
            return requires_auth_file_user(each, method);
        };
        const auto has = [&](std::string_view name) { return std::ranges::count(named, name) > 0; };
        const bool is_indirect =
            has("sameuser") || has("replication") ||
            std::ranges::any_of(named, [](const auto& each) { return each.starts_with('@'); });
        const auto fallback = std::ranges::find_if(databases_, &pgbouncer_line::is_fallback);
        user_limit limit;
        limit.is_default = fallback != databases_.end() && !is_indirect
                               ? is_limited(*fallback)
                               : std::ranges::any_of(databases_, is_limited);
        const auto add_exception = [&](std::string_view database) {
            auto name = hba_name(database);
            if (has("all") || has(database) || has(name))
                limit.exceptions.push_back(std::move(name));
        };
        for (const auto& each : databases_) {
            if (!each.is_fallback() && is_limited(each) != limit.is_default)
                add_exception(each.name());
        }
        // No server checks the users of the admin console.
        if (!limit.is_default && needs_no_password(method)) add_exception("pgbouncer");
        return limit;
    }

    /// Returns true if this method would accept users that PgBouncer rejects because neither
    /// auth_file nor auth_query has them.
    static bool requires_auth_file_user(const pgbouncer_line& database, std::string_view method)
    {
        return database.option("auth_user").empty() &&
               (needs_no_password(method) || method == "password");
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
        if (users.empty()) return records(databases, false, "reject");
        std::string text;
        if (auth_type_ != "cert") text += fmt::format("local {} {} {}\n", databases, users, method);
        const bool needs_client_cert =
            requires_certificate_ && method != "reject" && method != "cert";
        return text + fmt::format("{} {} {} all {}{}\n", requires_tls_ ? "hostssl" : "host",
                                  databases, users, method,
                                  needs_client_cert ? " clientcert=verify-ca" : "");
    }

    std::string converted_record(std::string_view line, const ini_entry& place)
    {
        auto fields = hba_parts(line, " \t");
        if (fields.empty()) return std::string{line};
        if (line.contains('@') && !conversion_.is_direct())
            conversion_.warn(place, "the line may refer to another file, which is not copied",
                             "Copy that file to the directory of pool_hba.conf.");
        std::size_t at = 3;
        while (at < fields.size() && !is_hba_method(fields[at])) ++at;
        if (at >= fields.size()) {
            conversion_.warn(place, "the line is not a valid PgBouncer record and is ignored");
            return fmt::format("# {}", line);
        }
        if (const auto part = unsupported_part(fields, at);
            !part.empty() && (fields[at] != "reject" || is_role_token(part))) {
            conversion_.warn(
                place,
                fmt::format("the line is ignored: PgBouncer does not support {}", in_quotes(part)),
                conversion_.is_direct() ? "" : "To apply it, uncomment the line in pool_hba.conf.");
            return fmt::format("# {}", line);
        }
        if (fields[0] == "hostnossl" && requires_tls_)
            return fmt::format("# TLS is required: {}", line);
        if (fields[0] == "host" && requires_tls_) fields[0] = "hostssl";
        if (fields[at] == "peer" && fields[0] != "local") {
            conversion_.warn(place,
                             "peer authentication needs a Unix socket: these clients are refused",
                             "To authenticate them by password, write md5.");
            return rejecting_record(fields, at) + "  # was: peer";
        }
        if (fields[0] == "hostssl" && requires_certificate_ && fields[at] != "reject" &&
            fields[at] != "cert")
            fields.emplace_back("clientcert=verify-ca");
        const auto limit = limit_of(fields[at], hba_parts(fields[1], ","));
        if ((limit.is_default || !limit.exceptions.empty()) &&
            std::ranges::any_of(hba_parts(fields[2], ","),
                                [](const auto& each) { return each.starts_with('@'); }))
            conversion_.warn(
                place,
                fmt::format("with the method {}, the users in another file are refused",
                            fields[at]),
                "List them in the line.");
        const auto rest = record_of(fields, at, limit.is_default);
        if (!limit.exceptions.empty()) {
            fields[1] = fmt::format("{}", fmt::join(limit.exceptions, ","));
            return record_of(fields, at, !limit.is_default) + '\n' + rest;
        }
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
    std::span<const pgbouncer_line> databases_;
    const std::vector<std::string>& users_;
    std::string auth_type_;
    bool requires_tls_ = false;
    bool requires_certificate_ = false;
};

}  // namespace

converted_hba convert_hba(pgbouncer_conversion& conversion,
                          std::span<const pgbouncer_line> databases,
                          const std::vector<std::string>& users, const std::string& rules_path,
                          std::string_view rules)
{
    hba_converter converter{conversion, databases, users};
    return rules_path.empty() ? converter.from_auth_type() : converter.from_file(rules_path, rules);
}

}  // namespace pgtorii::config
