// Replaces role names by OIDs in a session's recorded settings.

#include "core/settings/session_settings.hpp"

#include <fmt/format.h>

namespace pgtorii::core {

bool session_settings::has_role_by_name() const
{
    const auto is_by_name = [&entries = kept().entries](const std::string& name) {
        const auto found = entries.find(name);
        return found != entries.end() && !found->second.is_reset && !found->second.is_bound;
    };
    return is_by_name("role") || is_by_name("session_authorization");
}

void session_settings::bind_role(const std::string& name, std::string_view oid)
{
    auto& entries = changeable().entries;
    const auto found = entries.find(name);
    if (found == entries.end() || found->second.is_reset ||
        std::exchange(found->second.is_bound, true) || oid.empty())
        return;
    // It must not return the name, which the client's encoding may be unable to represent.
    const recorded_statement by_oid{fmt::format(
        "SELECT pg_catalog.set_config('{}', pg_catalog.pg_get_userbyid({}), false) IS NULL", name,
        oid)};
    const auto by_name = std::exchange(found->second.statement, by_oid);
    for (auto& [unused, each] : entries) {
        if (!each.from) continue;
        auto from = *each.from;
        if (std::exchange(name == "role" ? from.role : from.session_user, by_oid) == by_name)
            each.from = std::make_shared<const origin>(std::move(from));
    }
    link_settings_version_ = 0;
    namespace_.reset();
}

}  // namespace pgtorii::core
