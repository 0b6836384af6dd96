#include "admin/rejoin/standby_settings.hpp"

#include "admin/rejoin/rejoin_failure.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace pgtorii::admin::rejoin {
namespace {

ha::conninfo_options conninfo_in(const ha::conninfo_options& current)
{
    const auto conninfo = ha::read_conninfo(current.at("primary_conninfo"));
    if (!conninfo) throw failure{"primary_conninfo is not a valid connection string"};
    return *conninfo;
}

ha::conninfo_options without_address(ha::conninfo_options conninfo)
{
    for (const auto* const name : {"host", "hostaddr", "port"}) conninfo.erase(name);
    return conninfo;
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

standby_settings make_standby_settings(const ha::conninfo_options& current, const options& asked,
                                       const ha::conninfo_options& login,
                                       const init::address& primary, const std::string& own_name)
{
    auto conninfo = conninfo_in(current);
    if (conninfo.empty()) {
        conninfo = login;
        if (!own_name.empty()) conninfo["application_name"] = own_name;
    }
    if (!asked.replication_user.empty() && conninfo["user"] != asked.replication_user) {
        conninfo["user"] = asked.replication_user;
        conninfo.erase("password");
    }
    if (!asked.application_name.empty()) conninfo["application_name"] = asked.application_name;
    conninfo.erase("hostaddr");
    conninfo["host"] = primary.host;
    conninfo["port"] = std::to_string(primary.port);
    return {conninfo, asked.slot.empty() ? current.at("primary_slot_name") : asked.slot};
}

upstream find_upstream(const ha::conninfo_options& current, const standby_settings& wanted,
                       const std::vector<backend>& backends)
{
    auto conninfo = conninfo_in(current);
    if (conninfo.empty())
        return current.at("restore_command").empty() ? upstream::none : upstream::other;
    if (wanted.changes(current).size() > 1 ||
        without_address(conninfo) != without_address(wanted.conninfo))
        return upstream::none;
    conninfo.try_emplace("port", "5432");
    const auto sender = std::ranges::find_if(backends, [&](const backend& each) {
        return each.address.host == conninfo[conninfo.contains("hostaddr") ? "hostaddr" : "host"] &&
               std::to_string(each.address.port) == conninfo["port"];
    });
    if (sender == backends.end()) return upstream::other;
    if (sender->is_primary) return upstream::primary;
    return sender->is_up ? upstream::other : upstream::none;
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
