#include "ha/client/password_source_io.hpp"

#include "core/runtime/control/subprocess.hpp"

#include <boost/asio/post.hpp>
#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace pgtorii::ha {
namespace {

constexpr std::size_t password_output_bytes_max = 32 * 1024;
/// Bounds the retries of one login. A server may accept a password for one database and reject it
/// for another, and each acceptance makes the rejected login retry.
constexpr int password_attempt_count_max = 16;

/// Attaches a password_source to its io_context.
class password_service final : public boost::asio::execution_context::service {
public:
    using key_type = password_service;
    static inline boost::asio::execution_context::id id;

    explicit password_service(boost::asio::execution_context& owner) : service(owner) {}
    static password_source*& source_of(boost::asio::execution_context& owner)
    {
        return boost::asio::use_service<password_service>(owner).source_;
    }

private:
    void shutdown() override {}

    password_source* source_ = nullptr;
};

bool is_command_user(const std::string& command, const config::string_list& users,
                     std::string_view user)
{
    return !command.empty() && (users.empty() || users.contains(std::string{user}));
}

password_output password_output_of(const runtime::shell_outcome& shell_result,
                                   std::chrono::seconds lifetime)
{
    if (shell_result.output_was_cut)
        return {.failure = fmt::format("its output exceeds {} bytes", password_output_bytes_max)};
    if (!shell_result.succeeded()) return {.failure = shell_result.text_of_failure()};
    return parse_password_output(shell_result.output, lifetime);
}

}  // namespace

bool has_password_command(const config::settings& settings, std::string_view user)
{
    return is_command_user(settings.server_password_command, settings.server_password_user_list,
                           user);
}

password_source::password_source(runtime::executor home, const config::settings& settings)
    : runs_(home),
      wake_(home)
{
    password_service::source_of(home.context()) = this;
    reconfigure(settings);
}

password_source::~password_source()
{
    password_service::source_of(runs_.home().context()) = nullptr;
}

password_source* password_source::of(const runtime::executor& home)
{
    return password_service::source_of(home.context());
}

void password_source::reconfigure(const config::settings& settings)
{
    update([&](password_cache& cache) {
        command_ = settings.server_password_command;
        users_ = settings.server_password_user_list;
        lifetime_ = settings.server_password_lifetime;
        cache.on_reload([&](const auto& user) { return has_password_command(settings, user); });
    });
}

void password_source::stop()
{
    runs_.stop();
    wake_.cancel();
}

bool password_source::covers(std::string_view user) const
{
    const std::lock_guard guard{mutex_};
    return is_command_user(command_, users_, user);
}

std::vector<password_fault> password_source::faults() const
{
    const std::lock_guard guard{mutex_};
    return cache_.faults(clock::now());
}

void password_source::update(const std::function<void(password_cache&)>& change)
{
    const std::lock_guard guard{mutex_};
    const auto before = cache_.due_at();
    change(cache_);
    if (cache_.due_at() < before) boost::asio::post(runs_.home(), [this] { advance(); });
}

void password_source::advance()
{
    if (runs_.is_stopped()) return;
    std::unique_lock lock{mutex_};
    const auto due = cache_.advance(clock::now());
    wake_.expires_at(cache_.due_at());
    lock.unlock();
    wake_.async_wait([this](error_code canceled) {
        if (!canceled) advance();
    });
    for (const auto& deliver : due.deliveries) deliver();
    for (const auto& key : due.runs) runs_.spawn([this, key] { return run(key); });
}

runtime::awaitable<> password_source::run(password_key key)
{
    const runtime::shell_command command{
        .text = command_,
        .time_limit = command_timeout,
        .output_bytes_max = password_output_bytes_max,
        .environment = {"PGTORII_SERVER_USER=" + key.user, "PGTORII_SERVER_HOST=" + key.host,
                        fmt::format("PGTORII_SERVER_PORT={}", key.port)},
        .discards_errors = true};
    auto shell_result = co_await runtime::run_shell(runs_.home(), command);
    const auto output = password_output_of(shell_result, lifetime_);
    config::wipe(shell_result.output);
    update([&](password_cache& cache) { cache.on_run_end(key, output, clock::now()); });
}

password_attempts::password_attempts(password_source& source, password_key key,
                                     clock::time_point deadline)
    : source_(source),
      key_(std::move(key)),
      deadline_(std::min(deadline, clock::now() + password_source::command_timeout +
                                       password_cache::retry_window))
{
    source_.update([this](password_cache& cache) {
        if (is_command_user(source_.command_, source_.users_, key_.user))
            current_ = cache.first(key_, clock::now());
    });
}

void password_attempts::on_accepted()
{
    source_.update([this](password_cache& cache) { cache.on_accepted(key_, current_); });
}

void password_attempts::request_next(std::function<void(password_answer)> deliver)
{
    source_.update([&](password_cache& cache) {
        if (is_command_user(source_.command_, source_.users_, key_.user))
            return cache.request(key_, {current_, deadline_, deliver}, clock::now());
        boost::asio::post(source_.runs_.home(),
                          [deliver] { deliver({.failure = "it is no longer set for this user"}); });
    });
}

bool password_attempts::take(const password_answer& answer)
{
    if (!answer.password || ++count_ > password_attempt_count_max) return false;
    current_ = answer.password;
    return true;
}

}  // namespace pgtorii::ha
