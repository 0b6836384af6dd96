#include "admin/check/check_commands.hpp"

#include <catch2/catch.hpp>

TEST_CASE("A command that starts PostgreSQL on this host is recognized")
{
    using pgtorii::admin::check::starts_local_server;
    for (const auto* const each :
         {"pg_ctl restart -D %D", "\"$BIN/pg_ctl\" -D '%D' \\\n -w start",
          "sudo pg_ctlcluster 15 main start", "sh -c 'cd /; pg_ctl start'",
          "ssh %h true && pg_ctl start", "# don't use ssh\npg_ctl start"}) {
        CAPTURE(each);
        CHECK(starts_local_server(each));
    }
    for (const auto* const each :
         {"", "'", "pg_ctl promote", "ssh %h pg_ctl restart", "ssh %h 'pg_ctl stop; pg_ctl start'",
          "pg_ctl stop; systemctl start postgresql", "systemd-run pg_ctl start",
          "true # pg_ctl start"}) {
        CAPTURE(each);
        CHECK_FALSE(starts_local_server(each));
    }
}
