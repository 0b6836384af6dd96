#include "core/session/checkout/role_binding.hpp"

#include "core/session/replies/internal_query.hpp"

#include <string_view>

namespace pgtorii::core {

runtime::task<> bind_roles(session_state& session)
{
    auto& settings = session.record.settings;
    auto* const link = session.checkout.main_connection();
    // Unknown code may have set another role than the recorded one.
    if (!link || session.checkout.is_exclusive || !settings.has_role_by_name() ||
        !settings.is_certain() || link->settings_version != settings.version() ||
        !link->is_at_rest() || link->residue.has(residue::unknown_state))
        co_return;
    constexpr std::string_view sql =
        "SELECT pg_catalog.concat("
        "pg_catalog.to_regrole(pg_catalog.quote_ident(session_user))::pg_catalog.oid, ' ',"
        " CASE WHEN pg_catalog.textne(pg_catalog.current_setting('role'), 'none')"
        " THEN pg_catalog.to_regrole(pg_catalog.quote_ident(current_user))::pg_catalog.oid END)"
        // The replay needs set_config(), which an administrator may have revoked.
        " WHERE pg_catalog.has_function_privilege('public', 2078::pg_catalog.oid, 'EXECUTE')";
    const auto result = co_await run_internal(session, *link, sql);
    if (!result) co_return;
    const auto oids = result.value();
    const auto blank = oids.find(' ');
    settings.bind_role("session_authorization", oids.substr(0, blank));
    settings.bind_role("role", oids.substr(blank + 1));
    link->settings = settings.link_settings();
}

}  // namespace pgtorii::core
