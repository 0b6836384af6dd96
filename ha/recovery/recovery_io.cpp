#include "ha/recovery/recovery_io.hpp"

#include "core/runtime/log/log.hpp"
#include "ha/client/address_source_io.hpp"
#include "ha/client/login_io.hpp"
#include "ha/client/probe_io.hpp"
#include "ha/recovery/recovery_queries.hpp"
#include "ha/view/error.hpp"

#include <fmt/format.h>

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <utility>
#include <variant>

namespace pgtorii::ha {
namespace {

constexpr std::chrono::seconds recovery_login_timeout{20};
constexpr std::chrono::seconds target_probe_timeout{5};
constexpr std::chrono::seconds start_poll_period{1};

/// Enables TCP keepalives, because a script may run for hours and a dead host would go unnoticed.
/// Probes begin after 30 s of idle time and fail after another 30 s. Unix-domain sockets reject
/// these options, and do not need them.
void keep_alive(int socket)
{
    const auto set = [socket](int level, int option, int value) {
        static_cast<void>(::setsockopt(socket, level, option, &value, sizeof value));
    };
    set(SOL_SOCKET, SO_KEEPALIVE, 1);
    set(IPPROTO_TCP, TCP_KEEPIDLE, 30);
    set(IPPROTO_TCP, TCP_KEEPINTVL, 10);
    set(IPPROTO_TCP, TCP_KEEPCNT, 3);
}

}  // namespace

/// A running recovery, shared between its task and the caller that waits for it.
struct recovery::job {
    job(runtime::executor home, recovery_plan planned) : plan(std::move(planned)), ended(home) {}

    const recovery_plan plan;
    runtime::timer ended;  // never expires: cancelled at the end
    bool is_over = false;
    outcome error = recovery_was_interrupted();
};

/// A connection to the primary.
struct recovery::primary_connection {
    primary_connection(runtime::executor home, const check_login& login)
        : connection(std::make_shared<runtime::control_connection>(home)),
          client(login)
    {
    }
    ~primary_connection() { disconnect(*connection); }
    primary_connection(const primary_connection&) = delete;
    primary_connection& operator=(const primary_connection&) = delete;

    /// Returns the error of the last query or login, or an empty string.
    std::string cause_of(error_code failure) const
    {
        if (!client.refusal().empty()) return client.refusal();
        if (!failure) failure = client.failure();
        return failure ? failure.message() : std::string{};
    }

    std::shared_ptr<runtime::control_connection> connection;
    sql_client client;
};

recovery::recovery(boost::asio::io_context& control, shared_recovery_progress& published,
                   attacher attach)
    : home_(control.get_executor()),
      published_(published),
      attach_(std::move(attach)),
      tasks_(home_)
{
}

runtime::awaitable<outcome> recovery::recover(cluster_view_ptr view, settings_ptr settings,
                                              int node)
{
    auto planned = plan_recovery(*view, *settings, node);
    if (auto* const refused = std::get_if<refusal>(&planned)) co_return std::move(*refused);
    if (is_busy_) co_return recovery_is_busy();
    if (tasks_.is_stopped()) co_return recovery_was_interrupted();
    is_busy_ = true;
    const auto started_job =
        std::make_shared<job>(home_, std::move(std::get<recovery_plan>(planned)));
    tasks_.spawn([this, started_job] { return carry_out(started_job); });
    while (!started_job->is_over) {
        started_job->ended.expires_at(clock::time_point::max());
        const auto woken = co_await started_job->ended.async_wait(runtime::tuple_token);
        static_cast<void>(woken);
    }
    co_return started_job->error;
}

/// stop() may end this task at any co_await, so a guard object notifies the waiting caller.
runtime::awaitable<void> recovery::carry_out(job_ptr task)
{
    struct finish_guard {
        recovery& owner;
        job& running;
        ~finish_guard() { owner.finish(running); }
    };
    const finish_guard at_end(*this, *task);
    auto error = co_await run_steps(task->plan);
    if (!tasks_.is_stopped()) task->error = std::move(error);
}

void recovery::finish(job& task)
{
    const auto& error = task.error;
    if (!error)
        enter(recovery_step::done, task.plan);
    else if (error->detail.empty())
        enter(recovery_step::failed, task.plan, error->message);
    else
        enter(recovery_step::failed, task.plan,
              fmt::format("{}: {}", error->message, error->detail));
    is_busy_ = false;
    task.is_over = true;
    task.ended.cancel();
}

runtime::awaitable<outcome> recovery::run_steps(const recovery_plan& plan)
{
    enter(recovery_step::checking, plan);
    const auto seen = co_await probe_target(plan);
    if (seen.verdict != verdict::absent) co_return target_is_alive(plan);
    auto failed = co_await run_scripts(plan);
    if (!failed) failed = co_await wait_for_target(plan);
    if (failed) co_return failed;
    enter(recovery_step::attaching, plan);
    co_return co_await attach_(plan.target.node);
}

runtime::awaitable<outcome> recovery::run_scripts(const recovery_plan& plan)
{
    primary_connection primary(home_, plan.login);
    auto cause = co_await log_in(primary, plan);
    if (!cause.empty()) co_return source_is_unreachable(plan, cause);
    if (!plan.first_stage_command.empty()) {
        enter(recovery_step::first_stage, plan);
        recovery_queries::run_first_stage(primary.client, plan);
        const auto failure = co_await converse(*primary.connection, primary.client);
        cause = primary.cause_of(failure);
        if (!cause.empty()) co_return first_stage_failed(plan, cause);
    }
    enter(recovery_step::remote_start, plan);
    recovery_queries::start_target(primary.client, plan);
    const auto failure = co_await converse(*primary.connection, primary.client);
    cause = primary.cause_of(failure);
    if (!cause.empty()) co_return remote_start_failed(cause);
    co_return std::nullopt;
}

/// Logs in to the primary and disables all timeouts. Returns the error, or an empty string.
runtime::awaitable<std::string> recovery::log_in(primary_connection& source_server,
                                                 const recovery_plan& plan)
{
    const auto deadline = clock::now() + recovery_login_timeout;
    const auto resolver = address_source::shared(home_, plan.source.hostname, plan.source.port);
    const auto addresses = co_await resolver->resolve(deadline);
    if (!addresses) co_return addresses.error().message();
    const login_target target{*addresses, plan.source.hostname, plan.source.port, tls_,
                              plan.connect_timeout};
    auto failure = co_await connect_and_log_in(*source_server.connection, source_server.client,
                                               target, deadline);
    if (!failure && !source_server.client.failure()) {
        recovery_queries::disable_timeouts(source_server.client);
        failure = co_await converse(*source_server.connection, source_server.client);
    }
    if (source_server.connection->is_late()) failure = errc::check_late;
    source_server.connection->set_deadline(clock::time_point::max());
    if (!failure) keep_alive(source_server.connection->stream.native_handle());
    co_return source_server.cause_of(failure);
}

runtime::awaitable<outcome> recovery::wait_for_target(const recovery_plan& plan)
{
    enter(recovery_step::waiting, plan);
    const auto deadline = clock::now() + plan.start_timeout;
    runtime::timer pause(home_);
    for (;;) {
        const auto seen = co_await probe_target(plan);
        if (seen.verdict == verdict::answered) {
            if (seen.facts.in_recovery) co_return std::nullopt;
            co_return target_is_not_standby(plan);
        }
        if (clock::now() >= deadline) {
            co_return target_did_not_start(plan, seen.message.empty() ? seen.failure.message()
                                                                      : seen.message);
        }
        pause.expires_after(start_poll_period);
        const auto woken = co_await pause.async_wait(runtime::tuple_token);
        static_cast<void>(woken);
    }
}

runtime::awaitable<observation> recovery::probe_target(const recovery_plan& plan)
{
    node_config node;
    node.id = plan.target.node;
    node.hostname = plan.target.hostname;
    node.port = plan.target.port;
    node.login = plan.login;
    node.connect_timeout = plan.connect_timeout;
    node.check_timeout = target_probe_timeout;
    const auto resolver = address_source::shared(home_, node.hostname, node.port);
    auto probed = co_await look_at(home_, node, look_for::role, *resolver, tls_);
    if (probed.connection) disconnect(*probed.connection);
    co_return std::move(probed.seen);
}

void recovery::enter(recovery_step step, const recovery_plan& plan, std::string failure)
{
    auto text = log_text_of(step, plan);
    if (!failure.empty()) text.detail = failure;
    runtime::log::write(text.level, {},
                        {.message = text.message, .detail = text.detail, .hint = text.hint});
    auto progress = published_.get();
    if (step == recovery_step::checking)
        progress = {.node = plan.target.node, .started = std::chrono::system_clock::now()};
    progress.step = step;
    progress.step_started = std::chrono::system_clock::now();
    progress.failure = std::move(failure);
    published_.set(std::move(progress));
}

}  // namespace pgtorii::ha
