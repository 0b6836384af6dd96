// Proposals: changes, such as detaching a server, that a node asks the leader to make. The node
// resends each one until it is answered.

#include "ha/consensus/consensus.hpp"

#include <algorithm>
#include <utility>

namespace pgtorii::ha {
namespace {

constexpr std::size_t request_count_max = 64;
constexpr std::size_t received_count_max = 256;

}  // namespace

std::uint64_t consensus::propose(proposal wanted, clock::time_point until, clock::time_point now)
{
    begin(now);
    const auto number = ++last_request_;
    const auto later = [until](const request& each) { return each.until > until; };
    const auto position = std::find_if(requests_.begin(), requests_.end(), later);
    requests_.insert(position, {.number = number, .wanted = wanted, .until = until});
    if (requests_.size() > request_count_max)
        end_request(number, "too many requests are waiting for the watchdog leader");
    forward_proposals();
    finish();
    return number;
}

void consensus::end_request(std::uint64_t number, const std::string& refusal)
{
    const auto matches = [number](const request& each) { return each.number == number; };
    if (std::erase_if(requests_, matches) == 0) return;
    events_.push_back({.what = consensus_event::kind::proposal_ended,
                       .member = leader_,
                       .text = refusal,
                       .number = number});
}

/// Sends all pending proposals to the leader, which ignores duplicates.
void consensus::forward_proposals()
{
    if (leader_ < 0) return;
    const auto requests = requests_;
    for (const auto& each : requests) {
        const watchdog_message::proposal_request request{.number = each.number,
                                                         .wanted = each.wanted};
        if (leader_ != config_.self)
            send(leader_, request);
        else
            receive_proposal(config_.self, request);
    }
}

void consensus::receive_proposal(int member, const watchdog_message::proposal_request& body)
{
    const auto matches = [&](const received_proposal& each) {
        return each.member == member && each.number == body.number;
    };
    const auto known =
        std::find_if(received_proposals_.begin(), received_proposals_.end(), matches);
    if (known != received_proposals_.end()) {
        if (known->is_answered) send_answer(*known);
        return;
    }
    if (!is_state_committed_) return;  // the sender will retry
    if (received_proposals_.size() == received_count_max) {
        const auto oldest =
            std::find_if(received_proposals_.begin(), received_proposals_.end(),
                         [](const received_proposal& each) { return each.is_answered; });
        if (oldest == received_proposals_.end()) return;
        received_proposals_.erase(oldest);
    }
    received_proposals_.push_back({.member = member, .number = body.number});
    events_.push_back({.what = consensus_event::kind::proposal_received,
                       .member = member,
                       .number = body.number,
                       .wanted = body.wanted});
}

void consensus::answer(int member, std::uint64_t number, const std::string& refusal,
                       clock::time_point now)
{
    begin(now);
    for (auto& each : received_proposals_) {
        if (each.member != member || each.number != number || each.is_answered) continue;
        each.is_answered = true;
        each.refusal = refusal;
        send_answer(each);
        break;
    }
    finish();
}

void consensus::send_answer(const received_proposal& received)
{
    if (received.member == config_.self) return end_request(received.number, received.refusal);
    send(received.member,
         watchdog_message::proposal_answer{.number = received.number, .refusal = received.refusal});
}

void consensus::on(const watchdog_message& message, const watchdog_message::proposal_request& body)
{
    if (role_ == role::leader && message.term <= persistent_.term)
        receive_proposal(message.from, body);
}

void consensus::on(const watchdog_message& message, const watchdog_message::proposal_answer& body)
{
    if (message.from == leader_) end_request(body.number, body.refusal);
}

void consensus::on(const watchdog_message& message, const watchdog_message::shutdown_notice&)
{
    find(message.from)->info.status.reset();
    if (!std::exchange(find(message.from)->info.has_left, true))
        emit(consensus_event::kind::left, message.from);
}

void consensus::on(const watchdog_message& message, const watchdog_message::drained_notice&)
{
    find(message.from)->info.drained_at = now_;
}

}  // namespace pgtorii::ha
