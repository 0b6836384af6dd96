#include "ha/watchdog/trusted_servers_io.hpp"

#include "core/runtime/control/subprocess.hpp"
#include "ha/view/shell_word.hpp"

#include <algorithm>

namespace pgtorii::ha {
namespace {

using namespace std::chrono_literals;
using runtime::awaitable;
using runtime::tuple_token;

/// The usual command sends three packets, a second apart.
constexpr std::chrono::milliseconds trusted_command_timeout = 10s;

}  // namespace

std::string trusted_server_command_for(std::string_view command, std::string_view host)
{
    std::string text;
    for (std::size_t i = 0; i < command.size(); ++i) {
        if (command[i] != '%') {
            text += command[i];
            continue;
        }
        const char what = ++i < command.size() ? command[i] : '\0';
        if (what == 'h') text += shell_word(host);
        if (what == '%') text += '%';
    }
    return text;
}

void trusted_servers::start()
{
    if (!settings_->trusted_servers.empty()) tasks_.spawn([this] { return watch(); });
}

awaitable<void> trusted_servers::watch()
{
    for (;;) {
        const auto begun = clock::now();
        const auto hosts = settings_->trusted_servers.items;
        answer_count_ = 0;
        pending_count_ = hosts.size();
        for (const auto& each : hosts) {
            tasks_.spawn(
                [this, text = trusted_server_command_for(settings_->trusted_server_command, each)] {
                    return check_host(text);
                });
        }
        while (pending_count_ > 0) {
            wake_.expires_at(clock::time_point::max());
            const auto woken = co_await wake_.async_wait(tuple_token);
            static_cast<void>(woken);
        }
        if (!hosts.empty()) notify_(answer_count_, hosts.size());
        wake_.expires_at(begun + std::max<clock::duration>(settings_->wd_interval, 1s));
        const auto woken = co_await wake_.async_wait(tuple_token);
        static_cast<void>(woken);
    }
}

awaitable<void> trusted_servers::check_host(std::string command)
{
    const runtime::shell_command shell{
        .text = std::move(command), .time_limit = trusted_command_timeout, .output_bytes_max = 0};
    const auto exit_status = co_await runtime::run_shell(home_, shell);
    if (exit_status.succeeded()) ++answer_count_;
    if (--pending_count_ == 0) wake_.cancel();
}

}  // namespace pgtorii::ha
