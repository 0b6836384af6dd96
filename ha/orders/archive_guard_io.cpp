#include "ha/orders/archive_guard_io.hpp"

#include "ha/orders/archive_guard.hpp"
#include "ha/view/number_text.hpp"

namespace pgtorii::ha {
namespace {

using runtime::awaitable;

/// A standby that does not answer holds up a promotion for at most this long.
constexpr std::chrono::seconds promotion_delay_max{2};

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

awaitable<std::string> reloadable_restore_command(sql_action& standby)
{
    return read_restore_command(standby, "current_setting('server_version_num')::int >= 140000");
}

awaitable<void> add_archive_guard(sql_action& standby, std::string segment)
{
    const auto current = co_await reloadable_restore_command(standby);
    if (current.empty() || segment.find_first_not_of("0123456789ABCDEF") != std::string::npos)
        co_return;
    const auto guarded = with_archive_guard(current, segment);
    if (guarded != current) co_await write_restore_command(standby, quote_literal(guarded));
}

awaitable<order_result> guard_archive_before_promotion(const order_target& target,
                                                       const failover_order& order)
{
    sql_action standby{target, target.node};
    standby.renew(promotion_delay_max);
    const auto current = co_await reloadable_restore_command(standby);
    const auto setting =
        co_await standby.ask("SELECT setting FROM pg_settings WHERE name = 'wal_segment_size'");
    const auto segment_size = number_from<std::uint32_t>(setting, 10).value_or(0);
    if (segment_size == 0 || without_archive_guard(current) != current) co_return standby.result();
    const auto segment = fmt::format("{:08X}{:08X}{:08X}", order.timeline, order.lsn >> 32,
                                     static_cast<std::uint32_t>(order.lsn) / segment_size);
    co_await add_archive_guard(standby, segment);
    // The reload is asynchronous. The postmaster signals the startup process and this session
    // together.
    const auto applies = "current_setting('restore_command') = " +
                         quote_literal(with_archive_guard(current, segment));
    if (!current.empty())
        static_cast<void>(co_await standby.wait_for(applies, promotion_delay_max));
    co_return standby.result();
}

awaitable<void> remove_archive_guard(sql_action& standby)
{
    co_await standby.require_valid_files();
    const auto current = co_await read_restore_command(standby, "true");
    if (const auto original = without_archive_guard(current); original != current) {
        const auto overridden =
            co_await read_restore_command(standby, "sourcefile NOT LIKE '%/postgresql.auto.conf'");
        const auto value = overridden == original ? "DEFAULT" : quote_literal(original);
        co_await write_restore_command(standby, value);
    }
}

awaitable<order_result> remove_archive_guard(const order_target& target)
{
    sql_action standby{target, target.node};
    co_await remove_archive_guard(standby);
    co_return standby.result();
}

}  // namespace pgtorii::ha
