#include "ha/orders/archive_guard_io.hpp"

#include "ha/orders/archive_guard.hpp"

namespace pgtorii::ha {
namespace {

using runtime::awaitable;

awaitable<std::string> read_restore_command(sql_action& standby, std::string_view condition)
{
    return standby.ask(fmt::format("SELECT setting FROM pg_file_settings WHERE lower(name) = "
                                   "'restore_command' AND {} ORDER BY seqno DESC LIMIT 1",
                                   condition));
}

awaitable<void> write_restore_command(sql_action& standby, std::string value)
{
    co_await standby.hide_statements();
    co_await standby.run("ALTER SYSTEM SET restore_command = " + value);
    co_await standby.run("SELECT pg_reload_conf()");
}

}  // namespace

awaitable<void> add_archive_guard(sql_action& standby, std::string segment)
{
    const auto current = co_await read_restore_command(
        standby, "current_setting('server_version_num')::int >= 140000");
    if (current.empty() || segment.find_first_not_of("0123456789ABCDEF") != std::string::npos)
        co_return;
    const auto guarded = with_archive_guard(current, segment);
    if (guarded != current) co_await write_restore_command(standby, quote_literal(guarded));
}

awaitable<order_result> remove_archive_guard(const order_target& target)
{
    sql_action standby{target, target.node};
    co_await standby.require_valid_files();
    const auto current = co_await read_restore_command(standby, "true");
    if (const auto original = without_archive_guard(current); original != current) {
        const auto overridden =
            co_await read_restore_command(standby, "sourcefile NOT LIKE '%/postgresql.auto.conf'");
        const auto value = overridden == original ? "DEFAULT" : quote_literal(original);
        co_await write_restore_command(standby, value);
    }
    co_return standby.result();
}

}  // namespace pgtorii::ha
