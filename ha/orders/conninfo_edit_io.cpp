#include "ha/orders/conninfo_edit_io.hpp"

#include "ha/view/number_text.hpp"

namespace pgtorii::ha {
namespace {

using namespace std::chrono_literals;
using runtime::awaitable;

/// A seal is an invalid option in primary_conninfo that stops streaming. This suffix marks one that
/// must be removed with ALTER SYSTEM RESET.
constexpr std::string_view override_mark = "-override";
constexpr clock::duration seal_timeout = 2s;

/// Returns a query for primary_conninfo in the configuration files, which may not have been
/// reloaded yet.
std::string conninfo_in_files(std::string_view condition)
{
    return fmt::format("SELECT setting FROM pg_file_settings WHERE lower(name) = "
                       "'primary_conninfo' AND {} ORDER BY seqno DESC LIMIT 1",
                       condition);
}

}  // namespace

awaitable<std::string> conninfo_edit::read()
{
    co_await standby_.require_valid_files();
    const auto setting = co_await standby_.ask(conninfo_in_files("true"));
    co_return std::string{without_seal(setting)};
}

awaitable<std::string> conninfo_edit::read_overridden()
{
    return standby_.ask(conninfo_in_files("sourcefile NOT LIKE '%/postgresql.auto.conf'"));
}

/// Takes the advisory lock on primary_conninfo, and returns its value including any seal (the
/// invalid option that stops streaming).
awaitable<std::string> conninfo_edit::lock()
{
    co_await standby_.lock(guarded_setting::primary_conninfo);
    auto setting = co_await standby_.ask(conninfo_in_files("true"));
    if (!standby_.has_failed() && expected_seal_ && *expected_seal_ != seal_of(setting)) {
        co_await standby_.run("SELECT pg_reload_conf()");  // so that probes see it
        standby_.fail("primary_conninfo has been sealed or unsealed in the meantime");
        had_no_effect_ = true;
    }
    expected_seal_ = seal_of(setting);
    co_return setting;
}

awaitable<void> conninfo_edit::write(std::optional<std::string> conninfo)
{
    static_cast<void>(co_await lock());
    co_await standby_.hide_statements();
    const auto value = conninfo ? quote_literal(*conninfo) : "DEFAULT";
    co_await standby_.run("ALTER SYSTEM SET primary_conninfo = " + value);
    co_await standby_.run("SELECT pg_reload_conf(), pg_advisory_unlock_all()");
    expected_seal_ = seal_of(conninfo.value_or(""));
}

awaitable<void> conninfo_edit::seal(std::string token)
{
    const auto is_reloadable =
        co_await standby_.ask("SELECT context = 'sighup' AND source <> 'command line' FROM "
                              "pg_settings WHERE name = 'primary_conninfo'");
    if (is_reloadable != "t") standby_.fail("primary_conninfo cannot be changed without a restart");
    const auto before = co_await lock();
    std::string applies = "current_setting('primary_conninfo') ";
    if (before.empty()) {
        co_await standby_.run("SELECT pg_reload_conf()");
        applies += "= ''";
    } else {
        const auto own =
            co_await standby_.ask(conninfo_in_files("sourcefile LIKE '%/postgresql.auto.conf'"));
        if (own.empty() || overrides_file()) token += override_mark;
        const auto prefix = fmt::format("{}{} ", seal_option, token);
        co_await write(prefix + std::string{without_seal(before)});
        applies += "^@ " + quote_literal(prefix);
    }
    // The standby can keep streaming until it has reloaded the invalid primary_conninfo.
    if (!co_await standby_.wait_for(applies, seal_timeout))
        standby_.fail("it does not reload its configuration; its server log gives the cause");
    co_await stop_receiver();
    if (before.empty() && !standby_.has_failed()) had_no_effect_ = true;
}

/// Kills the WAL receiver if necessary: the startup process ends it only after replaying all WAL,
/// and pg_terminate_backend() does not apply to it. pg_stat_wal_receiver omits a receiver that is
/// still connecting.
awaitable<void> conninfo_edit::stop_receiver()
{
    const std::string query = "SELECT pid FROM pg_stat_activity WHERE backend_type = 'walreceiver'";
    const auto has_stopped = "NOT EXISTS (" + query + ")";
    if (co_await standby_.wait_for(has_stopped, 200ms)) co_return;
    const auto pid = number_from<int>(co_await standby_.ask(query), 10).value_or(0);
    if (pid > 1)
        co_await standby_.run(
            fmt::format("COPY (SELECT WHERE false) TO PROGRAM 'kill {} || true'", pid));
    if (!co_await standby_.wait_for(has_stopped, seal_timeout))
        standby_.fail("its WAL receiver does not stop");
}

awaitable<void> conninfo_edit::unseal()
{
    std::optional<std::string> previous;
    if (!overrides_file()) previous = co_await read();
    co_await write(std::move(previous));
}

bool conninfo_edit::overrides_file() const
{
    return expected_seal_ && expected_seal_->ends_with(override_mark);
}

order_result conninfo_edit::result() const
{
    auto result = standby_.result();
    result.had_no_effect = had_no_effect_;
    return result;
}

}  // namespace pgtorii::ha
