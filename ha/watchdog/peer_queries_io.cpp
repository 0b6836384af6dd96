#include "ha/watchdog/peer_queries_io.hpp"

#include "ha/view/boot_clock.hpp"
#include "ha/view/number_text.hpp"

#include <fmt/format.h>

#include <random>

namespace pgtorii::ha {
namespace {

// A message is the topic, one of these prefixes, the number of the request, a space and the body.
constexpr std::string_view peer_request_prefix = "request ";
constexpr std::string_view peer_response_prefix = "response ";

constexpr std::chrono::milliseconds peer_poll_period{2};
constexpr std::chrono::milliseconds peer_repeat_period{250};
constexpr std::size_t peer_request_count_max = 16;

}  // namespace

peer_queries::peer_queries(const consensus& machine, peer_network& network,
                           runtime::task_group& tasks, topic message_topic)
    : consensus_(machine),
      network_(network),
      tasks_(tasks),
      topic_(message_topic),
      last_number_(std::random_device{}())
{
    network_.listen([this](int peer, std::string_view text) { receive(peer, text); });
}

std::vector<int> peer_queries::serving_peers() const
{
    std::vector<int> found;
    for (const auto& each : consensus_.peers()) {
        if (!each.is_witness && consensus_.is_alive(each, boot_now())) found.push_back(each.id);
    }
    return found;
}

runtime::awaitable<std::optional<std::string>> peer_queries::ask(int peer, std::string request,
                                                                 clock::duration limit)
{
    const auto number = ++last_number_;
    const auto& response = responses_[number];
    const auto until = clock::now() + limit;
    runtime::timer pause{tasks_.home()};
    for (clock::time_point send_at{}; !response && clock::now() < until;) {
        if (clock::now() >= send_at) {
            network_.send_text(peer, fmt::format("{}{}{} {}", topic_.prefix, peer_request_prefix,
                                                 number, request));
            send_at = topic_.is_idempotent ? clock::now() + peer_repeat_period : until;
        }
        pause.expires_after(peer_poll_period);
        static_cast<void>(co_await pause.async_wait(runtime::tuple_token));
    }
    co_return std::move(responses_.extract(number).mapped());
}

void peer_queries::receive(int peer, std::string_view text)
{
    if (!text.starts_with(topic_.prefix)) return;
    text.remove_prefix(topic_.prefix.size());
    const bool is_request = text.starts_with(peer_request_prefix);
    if (!is_request && !text.starts_with(peer_response_prefix)) return;
    text.remove_prefix(text.find(' ') + 1);
    const auto space = text.find(' ');
    const auto number = number_from<std::uint64_t>(text.substr(0, space), 10);
    if (!number || space == std::string_view::npos) return;
    const std::string body{text.substr(space + 1)};
    if (!is_request) {
        const auto pending = responses_.find(*number);
        if (pending != responses_.end() && !pending->second) pending->second = body;
    } else if (respond_ && running_count_ < peer_request_count_max) {
        ++running_count_;
        tasks_.spawn([this, peer, number, body] { return respond(peer, *number, body); });
    }
}

runtime::awaitable<> peer_queries::respond(int peer, std::uint64_t number, std::string request)
{
    const auto response = co_await respond_(std::move(request));
    --running_count_;
    network_.send_text(
        peer, fmt::format("{}{}{} {}", topic_.prefix, peer_response_prefix, number, response));
}

}  // namespace pgtorii::ha
