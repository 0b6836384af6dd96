#include "core/notify/subscription.hpp"

#include "protocol/message.hpp"

#include <fmt/format.h>

#include <atomic>
#include <random>
#include <utility>

namespace pgtorii::core {

namespace {

std::atomic<std::uint64_t> last_subscription_id{0};

std::string random_hex_digits()
{
    thread_local std::random_device source;
    return fmt::format("{:08x}{:08x}", source(), source());
}

}  // namespace

std::optional<notification> notification::read(std::string_view body)
{
    constexpr auto start = sizeof(std::uint32_t);
    const auto end = body.find('\0', start);
    if (end == std::string_view::npos || body.find('\0', end + 1) != body.size() - 1)
        return std::nullopt;
    return notification{protocol::read_uint32(reinterpret_cast<const std::byte*>(body.data())),
                        std::string{body.substr(start, end - start)},
                        std::string{body.substr(end + 1, body.size() - end - 2)}};
}

const std::string& marker_channel()
{
    static const std::string name = "pgtorii_" + random_hex_digits();
    return name;
}

std::string channel_statement(std::string_view command, std::string_view channel)
{
    auto sql = std::string{command} + " \"";
    for (const char each : channel) sql.append(each == '"' ? 2 : 1, each);
    return sql + "\";";
}

subscription::subscription(std::shared_ptr<const pool> of, std::vector<std::string> names,
                           std::function<void()> wake)
    : id(++last_subscription_id),
      login(std::move(of)),
      channels(std::move(names)),
      wake_(std::move(wake))
{
}

void subscription::activate()
{
    const std::lock_guard guard{mutex_};
    if (status_ != status::pending) return;
    status_ = status::active;
    wake_();
}

void subscription::lose()
{
    const std::lock_guard guard{mutex_};
    if (status_ != status::pending && status_ != status::active) return;
    status_ = status::lost;
    wake_();
}

void subscription::push(const notification_ptr& next)
{
    const std::lock_guard guard{mutex_};
    if (status_ != status::active) return;
    queue_.push_back(next);
    queue_bytes_ += next->size();
    if (queue_bytes_ > queue_bytes_max) discard_queue(status::overflowed);
    if (queue_.size() <= 1) wake_();
}

void subscription::mark(std::string_view payload)
{
    const std::lock_guard guard{mutex_};
    if (status_ != status::active || marker_position_ || payload != expected_marker_) return;
    marker_position_ = queue_.size();
    wake_();
}

subscription::status subscription::state() const
{
    const std::lock_guard guard{mutex_};
    return status_;
}

std::string subscription::expect_marker()
{
    auto payload = fmt::format("{} {}", id, random_hex_digits());
    const std::lock_guard guard{mutex_};
    marker_position_.reset();
    expected_marker_ = payload;
    return payload;
}

bool subscription::has_marker() const
{
    const std::lock_guard guard{mutex_};
    return marker_position_.has_value();
}

std::optional<std::vector<notification_ptr>> subscription::take_to_marker()
{
    const std::lock_guard guard{mutex_};
    if (!marker_position_) return std::nullopt;
    std::vector<notification_ptr> taken;
    while (taken.size() < *marker_position_) taken.push_back(pop());
    marker_position_.reset();
    return taken;
}

std::vector<notification_ptr> subscription::take(std::size_t bytes)
{
    const std::lock_guard guard{mutex_};
    marker_position_.reset();
    std::vector<notification_ptr> taken;
    const auto before = queue_bytes_;
    while (!queue_.empty() && before - queue_bytes_ < bytes) taken.push_back(pop());
    return taken;
}

void subscription::pause()
{
    const std::lock_guard guard{mutex_};
    discard_queue(status::paused);
}

notification_ptr subscription::pop()
{
    auto oldest = std::move(queue_.front());
    queue_.pop_front();
    queue_bytes_ -= oldest->size();
    return oldest;
}

void subscription::discard_queue(status next)
{
    status_ = next;
    queue_.clear();
    queue_bytes_ = 0;
    marker_position_.reset();
}

}  // namespace pgtorii::core
