#include "config/pgbouncer/main_file.hpp"

#include "config/load/reload_checks.hpp"
#include "config/pgbouncer/pgbouncer_import.hpp"
#include "config/pgbouncer/pgbouncer_settings.hpp"
#include "test/unit/config/remarks.hpp"

#include <catch2/catch.hpp>

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <fstream>

using namespace pgtorii::config;

namespace {

struct main_file_directory {
    std::string path = std::filesystem::temp_directory_path() / "pgtorii-main-XXXXXX";

    main_file_directory() { REQUIRE(::mkdtemp(path.data()) != nullptr); }
    main_file_directory(const main_file_directory&) = delete;
    main_file_directory& operator=(const main_file_directory&) = delete;
    ~main_file_directory()
    {
        std::error_code ignored;
        std::filesystem::remove_all(path, ignored);
    }

    std::string write(const std::string& name, const std::string& text) const
    {
        std::ofstream{path + '/' + name} << text;
        return path + '/' + name;
    }

    config_file read(const std::string& name, const std::string& text) const
    {
        return read_main_file(write(name, text));
    }
};

constexpr const char* plain_ini = "; a\n[databases]\na =\n[pgbouncer]\nauth_file = users\n";

}  // namespace

TEST_CASE("A pgbouncer.ini is recognized by its content")
{
    const main_file_directory directory;
    const auto ini = directory.read("a.conf", plain_ini);
    CHECK(ini.loaded.values.is_from_pgbouncer_ini);
    CHECK(ini.loaded.values.pid_file_name.empty());
    CHECK(ini.loaded.values.rest_port == 0);
    CHECK(directory.read("a.ini", "port = 7000\n").loaded.values.port == 7000);
    CHECK(directory.read("a.ini", "").loaded.has_errors());
}

TEST_CASE("A reload is rejected if the file has lost its databases, format or auth_file")
{
    const main_file_directory directory;
    const auto reloaded = [&](const config_file& applied, const std::string& text) {
        auto fresh = directory.read("f", text);
        check_reload(fresh, applied, applied.loaded.values);
        return pgtorii::test::remarks(fresh.loaded);
    };
    const auto users = directory.write("users", "\"a\" \"b\"\n");
    const auto ini = directory.read("f", std::string{plain_ini} + "unix_socket_mode = 0700\n");
    CHECK(reloaded(ini, plain_ini).empty());
    CHECK(reloaded(ini, "").contains("error: the file is empty, or its format has changed"));
    CHECK(reloaded(ini, std::string{plain_ini} + "auth_file = typo\n").contains("typo: error"));
    CHECK(with_override(ini, "auth_file", "typo").has_error());
    CHECK(reloaded(ini, std::string{plain_ini} + "client_tls_ssl_mode = require\n")
              .contains("error: \"client_tls_ssl_mode\" is not recognized"));
    std::filesystem::remove(users);
    CHECK(reloaded(ini, plain_ini).contains("users: error: the file can no longer be read"));
    const auto conf = directory.read("f", "database_definition0 = 'name=a'\n");
    CHECK(reloaded(conf, "database_definition0 = 'name=b'\n").empty());
    CHECK(reloaded(conf, "").contains("error: the file is missing or configures no backend"));
}

TEST_CASE("SET changes one of PgBouncer's settings, and outlasts a change of passwords")
{
    const main_file_directory directory;
    const bool is_ini = GENERATE(true, false);
    const auto file = directory.read("f", is_ini ? plain_ini : "port = 7000\n");
    directory.write("f", "an edit that no reload has read");
    directory.write("users", "\"new\" \"b\"\n");
    const auto changed = with_override(file, "query_wait_timeout", "2.5");
    REQUIRE(changed.has_value());
    const auto again = reread_main_file_secrets(*changed);
    CHECK(again.loaded.values.query_wait_timeout.count() == 3);
    if (is_ini) CHECK(again.pgbouncer->passwords.find("new") != nullptr);

    CHECK(with_override(file, "auth_type", "trust").has_value() == is_ini);
    CHECK(with_override(file, "server_idle_timeout", "1").has_value() == is_ini);
    CHECK(with_override(file, "verbose", "1").has_value() == is_ini);
    for (const auto* const name : {"nosuch", "load_balance_mode", "listen_port", "pidfile", "user"})
        CHECK(with_override(file, name, "7000").has_error());
    CHECK(with_override(file, "pool_mode", "x").has_error());
    CHECK(with_override(file, "auth_ldap_options", "a\nb").has_error());

    const auto shown = pgbouncer_settings(again.loaded.values);
    const auto row = [&shown](std::string_view name) {
        const auto found = std::ranges::find(shown, name, &pgbouncer_setting::name);
        REQUIRE(found != shown.end());
        return *found;
    };
    CHECK(row("query_wait_timeout").value == "3");
    CHECK(row("query_wait_timeout").default_text == "120");
    CHECK(row("query_wait_timeout").is_changeable);
    CHECK(row("reserve_pool_timeout").value == "5");
    CHECK_FALSE(row("listen_port").is_changeable);
}
