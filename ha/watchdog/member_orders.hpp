#pragma once

#include "ha/consensus/member_message.hpp"

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace pgtorii::ha {

/// Begins the answer of a node that has reloaded, but needs a restart for some parameters. It is
/// also the message of the combined outcome if no node has failed.
inline constexpr const char* restart_required_mark = "restart required";

/// The orders of administrators to all members (`-s cluster`), at both ends: a member repeats one
/// until it is answered, and the others obey it once. Knows no socket and no clock.
class member_orders {
public:
    using order = member_talk::order;
    using order_answer = member_talk::order_answer;

    /// `first_number`: random, so that a restarted member's orders are not taken for old ones.
    explicit member_orders(std::uint64_t first_number) : last_number_(first_number) {}

    /// Begins to tell `others`. Returns the order's number.
    std::uint64_t give(member_order what, const std::vector<int>& others);
    /// Ends it, answered or not.
    void forget(std::uint64_t number) { given_.erase(number); }
    /// What is still to be said, and to whom. Messages get lost: to be sent again and again.
    std::vector<std::pair<int, order>> unanswered() const;
    void on_answer(int member, const order_answer& what);
    bool is_unanswered(std::uint64_t number, int member) const;
    /// Members that have refused this order, with the reason.
    std::map<int, std::string> refusals(std::uint64_t number) const;

    /// The answer to an order that has come before. Returns nullopt if it is new: then it is to be
    /// carried out, and obeyed() told.
    std::optional<order_answer> known_answer(int member, const order& what) const;
    /// `refusal`: empty if it is done. Returns the answer to be sent.
    order_answer obeyed(int member, const order& what, std::string refusal);

private:
    struct given {
        member_order what;
        std::map<int, std::optional<std::string>> refusals;  // by member; nullopt: no answer yet
    };
    struct taken {
        int member;
        order_answer answer;
    };
    static constexpr std::size_t taken_count_max = 64;

    std::uint64_t last_number_;
    std::map<std::uint64_t, given> given_;
    std::deque<taken> taken_;  // the newest last
};

}  // namespace pgtorii::ha
