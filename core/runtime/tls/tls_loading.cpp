#include "core/runtime/tls/tls_loading.hpp"

#include "core/runtime/control/subprocess.hpp"
#include "core/runtime/control/task_group.hpp"

#include <fmt/format.h>
#include <openssl/crypto.h>

#include <exception>
#include <string>
#include <string_view>
#include <utility>

namespace pgtorii::runtime {

namespace {

/// Somebody may have to type it.
constexpr std::chrono::minutes passphrase_time_limit{1};

/// %p is the prompt and %% a percent sign, as in PostgreSQL.
std::string command_line(std::string_view command)
{
    std::string made;
    for (std::size_t i = 0; i < command.size(); ++i) {
        const char next = command[i] == '%' && i + 1 < command.size() ? command[i + 1] : '\0';
        if (next == 'p') made += "Enter PEM pass phrase:";
        if (next == '%') made += '%';
        if (next == 'p' || next == '%') {
            ++i;
        } else {
            made += command[i];
        }
    }
    return made;
}

}  // namespace

awaitable<tls_contexts> load_tls(executor home, std::shared_ptr<const config::settings> values)
{
    std::string passphrase;
    if (const auto locked = find_encrypted_key(*values); !locked.empty()) {
        if (values->ssl_passphrase_command.empty()) {
            throw tls_failure{
                fmt::format("private key file \"{}\" is encrypted, and ssl_passphrase_command is "
                            "not set",
                            locked),
                "Set ssl_passphrase_command to a command that prints the passphrase, or write the "
                "key without one: openssl pkey -in locked.key -out open.key"};
        }
        shell_command command;
        command.text = command_line(values->ssl_passphrase_command);
        command.time_limit = passphrase_time_limit;
        auto outcome = co_await run_shell(home, std::move(command));
        if (!outcome.succeeded()) {
            throw tls_failure{
                fmt::format("ssl_passphrase_command failed: {}", outcome.text_of_failure())};
        }
        passphrase = std::move(outcome.output);
        if (passphrase.ends_with('\n')) passphrase.pop_back();
        if (passphrase.ends_with('\r')) passphrase.pop_back();
    }
    auto made = make_tls_contexts(*values, passphrase);
    OPENSSL_cleanse(passphrase.data(), passphrase.size());
    co_return made;
}

namespace {

awaitable<> load_into(executor home, std::shared_ptr<const config::settings> values,
                      tls_contexts& made, std::exception_ptr& failure)
{
    try {
        made = co_await load_tls(home, values);
    } catch (const tls_failure&) {
        failure = std::current_exception();
    }
}

}  // namespace

tls_contexts load_tls_now(const std::shared_ptr<const config::settings>& values)
{
    boost::asio::io_context once{1};
    task_group tasks{once.get_executor()};
    tls_contexts made;
    std::exception_ptr failure;
    tasks.spawn([&] { return load_into(once.get_executor(), values, made, failure); });
    once.run();
    if (failure) std::rethrow_exception(failure);
    return made;
}

}  // namespace pgtorii::runtime
