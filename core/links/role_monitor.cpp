#include "core/links/role_monitor.hpp"

#include "core/login/user_directory.hpp"
#include "core/login/user_queries.hpp"
#include "core/runtime/log/log.hpp"

#include <boost/asio/post.hpp>
#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace pgtorii::core {

using runtime::awaitable;

role_monitor::role_monitor(boost::asio::io_context& control, link_pool& links,
                           settings_ptr settings, termination terminate)
    : control_(control),
      links_(links),
      settings_(std::move(settings)),
      terminate_(std::move(terminate)),
      wake_(control.get_executor()),
      tasks_(control.get_executor())
{
}

void role_monitor::start()
{
    tasks_.spawn([this] { return run(); });
}

void role_monitor::stop()
{
    tasks_.stop();
    close();
}

void role_monitor::on_view(const ha::cluster_view_ptr& view)
{
    const auto before = std::exchange(view_, view);
    if (connection_ && (connection_->node() != view->primary || !connection_->may_stay(*view)))
        close();
    if (!before || view->primary < 0) return;
    const auto id = static_cast<std::size_t>(view->primary);
    const bool is_replaced = id < before->nodes.size() &&
                             before->nodes[id].generation_min != view->nodes[id].generation_min;
    if (before->primary == view->primary && !is_replaced) return;
    reconnect_at_ = {};
    // Forget the roles' OIDs for the new primary, unless physical replication has preserved them.
    if (!is_replaced &&
        settings_->backend_clustering_mode == config::clustering_mode::streaming_replication)
        return;
    for (auto& each : watched_) each.lockout = lockout{each.login};
}

void role_monitor::reconfigure(settings_ptr settings)
{
    settings_ = std::move(settings);
    close();
    failed_at_.clear();
    next_check_at_ = reconnect_at_ = {};
    wake_.cancel();
}

void role_monitor::watch(std::weak_ptr<pool> owner, role_login login, std::uint32_t oid)
{
    boost::asio::post(control_, [this, owner = std::move(owner), login = std::move(login), oid] {
        // Without an OID, only an early check can distinguish the role from a later one with the
        // same name.
        if (oid == 0 && std::ranges::count(watched_, login, &watched_pool::login) == 0)
            next_check_at_ = {};
        else if (watched_.empty())
            next_check_at_ = clock::now() + settings_->role_check_period;
        watched_.push_back({owner, login, lockout{login, oid}});
        wake_.cancel();
    });
}

awaitable<> role_monitor::run()
{
    while (!tasks_.is_stopped()) {
        const auto now = clock::now();
        const auto grace_end = end_overdue(now);
        if (watched_.empty() || now < next_check_at_) {
            wake_.expires_at(watched_.empty() ? grace_end : std::min(grace_end, next_check_at_));
            (void)co_await wake_.async_wait(runtime::tuple_token);
            continue;
        }
        const auto period = settings_->role_check_period;
        next_check_at_ = now + (period.count() > 0 ? period : std::chrono::minutes{1});
        const auto logins = select_due(now);
        if (period.count() == 0 || logins.empty()) {
            close();
            continue;
        }
        // Connect before taking the time, so that a slow login does not shorten a lockout's grace
        // period.
        if (!co_await connect()) continue;
        const auto at = clock::now();
        statuses found;
        co_await read(logins, found);
        apply(found, at);
        if (!may_linger_ || is_template_database(login_of_directory(*settings_).database)) close();
    }
}

std::vector<role_login> role_monitor::select_due(clock::time_point now)
{
    std::erase_if(watched_, [](const watched_pool& each) { return each.owner.expired(); });
    std::erase_if(failed_at_,
                  [now](const auto& each) { return each.second + failure_pause < now; });
    std::set<role_login> due;
    for (auto& each : watched_) {
        each.is_due = !failed_at_.contains(each.login) &&
                      links_.is_in_service(each.owner, now - settings_->auth_cache_expire);
        if (each.is_due) due.insert(each.login);
    }
    return {due.begin(), due.end()};
}

awaitable<bool> role_monitor::connect()
{
    if (connection_) co_return true;
    if (tasks_.is_stopped() || !view_->is_valid(view_->primary) || clock::now() < reconnect_at_)
        co_return false;
    const auto& primary = view_->nodes[static_cast<std::size_t>(view_->primary)];
    if (primary.is_closed || primary.addresses.empty()) co_return false;
    auto login = login_of_directory(*settings_);
    login.application_name = "pgtorii role check";
    const auto opened =
        std::make_shared<lookup_connection>(control_.get_executor(), std::move(login), primary);
    connection_ = opened;
    bool is_open = co_await opened->connect(tls_);
    const bool is_reached = is_open;
    if (is_open) is_open = co_await opened->exchange();
    if (connection_ != opened) {
        opened->close();
        co_return false;
    }
    if (is_open) co_return true;
    close();
    // The health check reports a server that is unreachable.
    if (!is_reached) co_return false;
    // Log and pause only at the second failure: the first may be due to a server restart.
    const bool is_repeated = clock::now() < reconnect_at_ + 2 * settings_->role_check_period;
    reconnect_at_ = is_repeated ? clock::now() + failure_pause : clock::now();
    if (is_repeated) log_failure(opened->failure());
    co_return false;
}

/// Queries the status of each role. A name that is invalid in the database's encoding fails the
/// query. Bisection finds it, so that the other names are still checked.
awaitable<> role_monitor::read(std::span<const role_login> logins, statuses& found)
{
    std::vector<std::span<const role_login>> parts(1, logins);
    while (!parts.empty() && connection_) {
        const auto part = parts.back();
        parts.pop_back();
        const auto connection = connection_;
        auto& client = connection->client();
        ask_for_role_statuses(client, part);
        const bool is_answered = co_await connection->exchange();
        if (!is_answered || connection != connection_) co_return close();
        const auto rows = client.reply().rows();
        const bool has_rejected_a_name =
            client.error() && client.error()->sqlstate.starts_with("22");
        if (rows.size() == part.size()) {
            for (std::size_t i = 0; i < part.size(); ++i) found[part[i]] = role_status_in(rows[i]);
        } else if (part.size() > 1 && has_rejected_a_name) {
            parts.push_back(part.first(part.size() / 2));
            parts.push_back(part.subspan(part.size() / 2));
        } else {
            log_failure(fmt::format("Server {}: {}", connection->node(), client.refusal()));
            for (const auto& each : part) failed_at_[each] = clock::now();
            if (!has_rejected_a_name) close();  // the statement may not be prepared
        }
    }
    if (failed_at_.empty()) logged_failure_.clear();
}

void role_monitor::apply(const statuses& found, clock::time_point at)
{
    std::vector<lockout_order> locked_out;
    const bool has_grace = settings_->lockout_grace_period.count() > 0;
    std::set<role_login> logged;
    for (auto& each : watched_) {
        const auto result = found.find(each.login);
        const auto owner = each.owner.lock();
        if (!each.is_due || result == found.end() || !owner) continue;
        const auto& status = result->second;
        owner->login.note_role_check(status.can_be_superuser);
        const auto state = each.lockout.note(status, at);
        if (state == lockout::state::none) continue;
        links_.retire(*owner);
        if (state == lockout::state::suspected) {
            next_check_at_ = std::min(next_check_at_, at + lockout::grace);
            continue;
        }
        auto order = lockout_order{owner, describe_lockout(each.login, status), at};
        const bool is_repeated = std::ranges::count(in_grace_, owner, &lockout_order::of) > 0;
        if (has_grace) in_grace_.push_back(order);
        order.spares_transactions = has_grace;
        locked_out.push_back(std::move(order));
        if (is_repeated || !logged.insert(each.login).second) continue;
        runtime::log::write(
            config::message_level::log, {},
            {.message = fmt::format("terminating all sessions of user \"{}\" in database \"{}\"",
                                    owner->user, owner->database),
             .detail = locked_out.back().reason});
    }
    if (!locked_out.empty()) terminate_(locked_out);
}

clock::time_point role_monitor::end_overdue(clock::time_point now)
{
    const auto grace = settings_->lockout_grace_period;
    const auto first_left = std::ranges::find_if(
        in_grace_, [&](const lockout_order& each) { return now < each.begun_before + grace; });
    if (first_left != in_grace_.begin()) terminate_({in_grace_.begin(), first_left});
    in_grace_.erase(in_grace_.begin(), first_left);
    return in_grace_.empty() ? clock::time_point::max() : in_grace_.front().begun_before + grace;
}

void role_monitor::leave(std::string_view database)
{
    if (connection_ && login_of_directory(*settings_).database == database) close();
}

void role_monitor::log_failure(const std::string& detail)
{
    if (std::exchange(logged_failure_, detail) == detail) return;
    runtime::log::write(
        config::message_level::warning, {},
        {.message = "could not check for locked-out users",
         .detail = detail,
         .hint = "Set auth_user to a role that can log in and read pg_roles and pg_database, or "
                 "set role_check_period to 0."});
}

void role_monitor::close()
{
    if (const auto open = std::exchange(connection_, nullptr)) open->close();
}

}  // namespace pgtorii::core
