#include "core/login/pam_check.hpp"

#include "test/unit/temporary_directory.hpp"

#include <catch2/catch.hpp>

#include <sys/stat.h>

using namespace pgtorii::core;
using namespace std::chrono_literals;
using pgtorii::test::read_file;
using pgtorii::test::temporary_directory;
using pgtorii::test::write_file;

namespace {

/// PAM services of its own, whose users are those of a shell script: it gets the password as its
/// input, and what PAM knows as its environment.
class services {
public:
    services()
    {
        const auto script = (directory_ / "judge").string();
        write_file(script,
                   "#!/bin/sh\n"
                   "[ \"$PAM_TYPE\" = account ] && { [ \"$PAM_USER\" != expired ]; exit; }\n"
                   "echo \"$PAM_SERVICE $PAM_USER $PAM_RHOST\" >" +
                       (directory_ / "asked").string() +
                       "\n[ \"$(tr -d '\\0')\" = 'right one' ]\n");
        ::chmod(script.c_str(), 0700);
        write_file(directory_ / "judged", "auth required pam_exec.so quiet expose_authtok " +
                                              script + "\naccount required pam_exec.so quiet " +
                                              script + "\n");
        write_file(directory_ / "open",
                   "auth required pam_permit.so\naccount required pam_permit.so\n");
        write_file(directory_ / "slow", "auth optional pam_faildelay.so delay=30000000\n"
                                        "auth required pam_deny.so\n");
        write_file(directory_ / "odd", "auth required pam_nothing_of_the_kind.so\n");
        write_file(directory_ / "other", "auth required pam_deny.so\n");  // for all without a file
    }

    password_verdict ask(const std::string& service, std::string_view password,
                         const std::string& user = "alice", const std::string& host = "10.0.0.9")
    {
        return check_by_pam({.service = service,
                             .user = user,
                             .remote_host = host,
                             .directory = directory_.path().string()},
                            password);
    }

    std::string asked() const { return read_file(directory_ / "asked"); }

private:
    temporary_directory directory_;
};

}  // namespace

TEST_CASE("PAM gets the password, the user and the client's address")
{
    services pam;
    const auto right = pam.ask("judged", "right one");
    INFO(right.reason);
    CHECK(right.is_right);
    CHECK(right.reason.empty());
    CHECK(pam.asked() == "judged alice 10.0.0.9\n");
    CHECK(pam.ask("judged", "right one", "bob", "").is_right);
    CHECK(pam.asked() == "judged bob [local]\n");
    for (const auto* wrong : {"right", "right one ", "Right one"}) {
        const auto verdict = pam.ask("judged", wrong);
        CHECK_FALSE(verdict.is_right);
        CHECK(verdict.reason.find("pam_authenticate failed") != std::string::npos);
        CHECK(verdict.reason.find(wrong) == std::string::npos);
    }
}

TEST_CASE("Who has the password may still be kept out by PAM")
{
    const auto verdict = services{}.ask("judged", "right one", "expired");
    CHECK_FALSE(verdict.is_right);
    CHECK(verdict.reason.find("pam_acct_mgmt failed") != std::string::npos);
}

TEST_CASE("An empty password is refused, whatever PAM would say")
{
    services pam;
    CHECK(pam.ask("open", "x").is_right);
    CHECK_FALSE(pam.ask("open", "").is_right);
}

TEST_CASE("PAM's delay after a wrong password holds up no thread")
{
    const auto begin = std::chrono::steady_clock::now();
    const auto verdict = services{}.ask("slow", "x");
    CHECK_FALSE(verdict.is_right);
    CHECK(verdict.delay > 10s);  // PAM makes it longer or shorter by chance
    CHECK(std::chrono::steady_clock::now() - begin < 10s);
}

TEST_CASE("A service that is not there, or not as it should be, lets nobody in")
{
    services pam;
    for (const auto* service : {"missing", "odd", ""}) {
        const auto verdict = pam.ask(service, "right one");
        CHECK_FALSE(verdict.is_right);
        CHECK_FALSE(verdict.reason.empty());
    }
}
