// Proposals: a node resends each one to the leader until it is answered.

#include "ha/consensus/consensus.hpp"

#include <algorithm>
#include <utility>

namespace pgtorii::ha {
namespace {

constexpr std::size_t request_count_max = 64;
constexpr std::size_t ticket_count_max = 256;

}  // namespace

std::uint64_t consensus::propose(proposal wanted, clock::time_point until, clock::time_point now)
{
    begin(now);
    const auto number = ++last_request_;
    const auto later = [until](const request& each) { return each.until > until; };
    const auto place = std::find_if(requests_.begin(), requests_.end(), later);
    requests_.insert(place, {.number = number, .wanted = wanted, .until = until});
    if (requests_.size() > request_count_max)
        end_request(number, "too many requests are waiting for the watchdog leader");
    pass_on_requests();
    finish();
    return number;
}

void consensus::end_request(std::uint64_t number, const std::string& refusal)
{
    const auto is_it = [number](const request& each) { return each.number == number; };
    if (std::erase_if(requests_, is_it) == 0) return;
    events_.push_back({.what = consensus_event::kind::answered,
                       .member = leader_,
                       .text = refusal,
                       .number = number});
}

/// Sends all pending proposals to the leader, which ignores duplicates.
void consensus::pass_on_requests()
{
    if (leader_ < 0) return;
    const auto requests = requests_;
    for (const auto& each : requests) {
        const member_message::proposal_request request{.number = each.number,
                                                       .wanted = each.wanted};
        if (leader_ != config_.self)
            send(leader_, request);
        else
            take_proposal(config_.self, request);
    }
}

void consensus::take_proposal(int member, const member_message::proposal_request& body)
{
    const auto is_it = [&](const ticket& each) {
        return each.member == member && each.number == body.number;
    };
    const auto known = std::find_if(tickets_.begin(), tickets_.end(), is_it);
    if (known != tickets_.end()) {
        if (known->is_answered) send_answer(*known);
        return;
    }
    if (!is_ready_) return;  // the sender will retry
    if (tickets_.size() == ticket_count_max) {
        const auto oldest = std::find_if(tickets_.begin(), tickets_.end(),
                                         [](const ticket& each) { return each.is_answered; });
        if (oldest == tickets_.end()) return;
        tickets_.erase(oldest);
    }
    tickets_.push_back({.member = member, .number = body.number});
    events_.push_back({.what = consensus_event::kind::asked,
                       .member = member,
                       .number = body.number,
                       .wanted = body.wanted});
}

void consensus::answer(int member, std::uint64_t number, const std::string& refusal,
                       clock::time_point now)
{
    begin(now);
    for (auto& each : tickets_) {
        if (each.member != member || each.number != number || each.is_answered) continue;
        each.is_answered = true;
        each.refusal = refusal;
        send_answer(each);
        break;
    }
    finish();
}

void consensus::send_answer(const ticket& about)
{
    if (about.member == config_.self) return end_request(about.number, about.refusal);
    send(about.member,
         member_message::proposal_answer{.number = about.number, .refusal = about.refusal});
}

void consensus::on(const member_message& message, const member_message::proposal_request& body)
{
    if (role_ == role::leader && message.term <= memory_.term) take_proposal(message.from, body);
}

void consensus::on(const member_message& message, const member_message::proposal_answer& body)
{
    if (message.from == leader_) end_request(body.number, body.refusal);
}

void consensus::on(const member_message& message, const member_message::farewell&)
{
    find(message.from)->sight.status.reset();
    if (!std::exchange(find(message.from)->sight.has_left, true))
        tell(consensus_event::kind::left, message.from);
}

void consensus::on(const member_message& message, const member_message::rest&)
{
    find(message.from)->sight.rested_at = now_;
}

}  // namespace pgtorii::ha
