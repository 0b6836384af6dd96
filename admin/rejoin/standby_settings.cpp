#include "admin/rejoin/standby_settings.hpp"

#include "admin/rejoin/rejoin_failure.hpp"
#include "ha/view/number_text.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace pgtorii::admin::rejoin {
namespace {

bool is_sealed(std::string_view conninfo)
{
    return !ha::seal_of(conninfo).empty();
}

ha::conninfo_options conninfo_in(const ha::conninfo_options& current)
{
    const auto conninfo = read_unsealed(current.at("primary_conninfo"));
    if (!conninfo) throw failure{"primary_conninfo is not a valid connection string"};
    return *conninfo;
}

ha::conninfo_options without_address(ha::conninfo_options conninfo)
{
    for (const auto* const name : {"host", "hostaddr", "port"}) conninfo.erase(name);
    return conninfo;
}

upstream upstream_at(ha::conninfo_options conninfo, const std::vector<backend>& backends)
{
    conninfo.try_emplace("port", "5432");
    const auto sender = std::ranges::find_if(backends, [&](const backend& each) {
        return each.address.host == conninfo[conninfo.contains("hostaddr") ? "hostaddr" : "host"] &&
               std::to_string(each.address.port) == conninfo["port"];
    });
    if (sender == backends.end()) return upstream::other;
    if (sender->is_primary) return upstream::primary;
    return sender->is_up ? upstream::other : upstream::none;
}

}  // namespace

std::map<std::string, std::string>
standby_settings::changes(const ha::conninfo_options& current) const
{
    std::map<std::string, std::string> lines{{"primary_conninfo", format_conninfo(conninfo)}};
    if (slot != current.at("primary_slot_name")) lines["primary_slot_name"] = slot;
    if (current.at("recovery_target_timeline") != "latest")
        lines["recovery_target_timeline"] = "latest";
    for (const auto* const name : recovery_targets) {
        if (current.contains(name)) lines[name] = "";
    }
    return lines;
}

standby_settings make_standby_settings(const ha::conninfo_options& current, const options& opts,
                                       const ha::conninfo_options& login,
                                       const init::address& primary, const std::string& own_name)
{
    auto conninfo = conninfo_in(current);
    if (conninfo.empty()) {
        conninfo = login;
        if (!own_name.empty()) conninfo["application_name"] = own_name;
    }
    if (!opts.replication_user.empty() && conninfo["user"] != opts.replication_user) {
        conninfo["user"] = opts.replication_user;
        conninfo.erase("password");
    }
    if (!opts.application_name.empty()) conninfo["application_name"] = opts.application_name;
    conninfo.erase("hostaddr");
    conninfo["host"] = primary.host;
    conninfo["port"] = std::to_string(primary.port);
    return {conninfo, opts.slot.empty() ? current.at("primary_slot_name") : opts.slot};
}

upstream find_upstream(const ha::conninfo_options& current, const standby_settings& wanted,
                       const std::vector<backend>& backends)
{
    if (is_sealed(current.at("primary_conninfo"))) return upstream::none;
    const auto conninfo = conninfo_in(current);
    if (conninfo.empty())
        return current.at("restore_command").empty() ? upstream::none : upstream::other;
    if (wanted.changes(current).size() > 1 ||
        without_address(conninfo) != without_address(wanted.conninfo))
        return upstream::none;
    return upstream_at(conninfo, backends);
}

std::vector<ha::conninfo_options> logins_to_try(const ha::conninfo_options& current,
                                                const options& opts,
                                                const ha::conninfo_options& wanted,
                                                const std::vector<standby_settings>& others)
{
    std::vector logins{wanted};
    for (const auto& other : others) {
        auto login = without_address(other.conninfo);
        // A login with sslpassword can't be tested.
        if (other.conninfo.empty() || login.contains("sslpassword")) continue;
        if (!opts.replication_user.empty() && login["user"] != opts.replication_user) continue;
        login.erase("application_name");
        for (const auto* const name : {"host", "port", "application_name", "sslmode", "sslrootcert",
                                       "sslcrl", "channel_binding", "gssencmode", "require_auth"}) {
            if (wanted.contains(name)) login[name] = wanted.at(name);
        }
        if (wanted.contains("passfile")) login.try_emplace("passfile", wanted.at("passfile"));
        if (std::ranges::count(logins, login) == 0) logins.push_back(login);
        // Also try without the other server's passfile, which may have another path on this host.
        login.erase("passfile");
        if (wanted.contains("passfile")) login["passfile"] = wanted.at("passfile");
        if (std::ranges::count(logins, login) == 0) logins.push_back(login);
    }
    if (conninfo_in(current).empty() && opts.replication_user.empty())
        std::ranges::rotate(logins, logins.begin() + 1);
    return logins;
}

bool needs_default_slot(const std::string& slot, const std::vector<standby_settings>& others)
{
    const auto is_same = [&](const standby_settings& each) { return each.slot == slot; };
    return slot.empty() ? !std::ranges::all_of(others, is_same)
                        : std::any_of(others.begin() + 1, others.end(), is_same);
}

void check_standby_limits(const ha::conninfo_options& current,
                          const std::map<std::string, std::uint64_t>& limits)
{
    if (!current.contains("hot_standby") || current.at("hot_standby") != "on") return;
    std::string too_low;
    for (const auto& [name, needed] : limits) {
        const auto& local_value = current.at(name);
        if (ha::number_from<std::uint64_t>(local_value, 10) < needed)
            too_low += fmt::format("{}{} is {}, but {} on the primary", too_low.empty() ? "" : "; ",
                                   name, local_value, needed);
    }
    if (!too_low.empty())
        throw failure{"the server could not replay the primary's WAL: " + too_low,
                      "Set at least the primary's values in this server's configuration, or in "
                      "postmaster.opts if they are on its command line."};
}

std::string format_sealed(const ha::conninfo_options& conninfo)
{
    return fmt::format("{}{} {}", ha::seal_option, rejoin_seal, format_conninfo(conninfo));
}

std::optional<ha::conninfo_options> read_unsealed(std::string_view conninfo)
{
    return ha::read_conninfo(ha::without_seal(conninfo));
}

bool needs_seal(const local_facts& local, const plan& chosen, const ha::conninfo_options& current,
                const std::vector<backend>& backends)
{
    const auto& text = current.at("primary_conninfo");
    if (!chosen.is_past_fork || !local.is_standby || local.interrupted_run || text.empty() ||
        is_sealed(text))
        return false;
    return chosen.forbids_start || upstream_at(conninfo_in(current), backends) != upstream::none;
}

std::string format_conninfo(const ha::conninfo_options& conninfo)
{
    std::string text;
    for (const auto& [name, value] : conninfo) {
        const bool is_plain = !value.empty() && value.find_first_of(" \t\r\n\f\v'\\") == value.npos;
        text += fmt::format("{}{}={}", text.empty() ? "" : " ", name,
                            is_plain ? value : ha::conninfo_value(value));
    }
    return text;
}

}  // namespace pgtorii::admin::rejoin
