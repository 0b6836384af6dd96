#include "ha/consensus/agreed_state.hpp"

#include "core/base/always_assert.hpp"
#include "ha/view/checked_text.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <type_traits>

namespace pgtorii::ha {
namespace {

std::string one_line(std::string_view text)
{
    std::string line{text.substr(0, agreed_state::text_bytes_max)};
    std::replace_if(
        line.begin(), line.end(), [](char each) { return each >= 0 && each < ' '; }, ' ');
    return line;
}

std::string one_word(std::string_view text)
{
    auto word = one_line(text);
    std::replace(word.begin(), word.end(), ' ', '_');
    return word;
}

template <class Enum>
int number_of(Enum value)
{
    return static_cast<int>(value);
}

/// Consumes a number from `line`. Returns false if there is none.
template <class Number>
bool take(std::string_view& line, Number& out)
{
    const auto number = number_from<Number>(take_word(line), 10);
    if (number) out = *number;
    return number.has_value();
}

/// Consumes an enumerator, which must not be greater than `last`.
template <class Enum>
bool take(std::string_view& line, Enum& out, Enum last)
{
    int number = 0;
    if (!take(line, number) || number < 0 || number > number_of(last)) return false;
    out = static_cast<Enum>(number);
    return true;
}

template <class Number>
bool take_value(std::string_view& rest, std::string_view name, Number& out)
{
    const auto number = take_line<Number>(rest, name);
    if (number) out = *number;
    return number.has_value();
}

bool take_id(std::string_view& rest, state_id& id)
{
    auto line = take_text_line(rest, "state");
    return line && take(*line, id.term) && take(*line, id.number) && line->empty() &&
           id.term <= term_max && id.number <= term_max;
}

bool take_servers(std::string_view& rest, std::vector<agreed_server>& servers)
{
    while (auto line = take_text_line(rest, "server")) {
        agreed_server one;
        const bool is_valid =
            take(*line, one.attachment_state, agreed_server::attachment::disallowed) &&
            take(*line, one.why, agreed_server::reason::follow_primary) &&
            take(*line, one.requested_by) && line->empty();
        if (!is_valid || servers.size() == agreed_state::server_count_max) return false;
        servers.push_back(one);
    }
    return true;
}

bool take_plan(std::string_view& rest, agreed_plan& plan)
{
    auto line = take_text_line(rest, "plan");
    if (!line || !take(*line, plan.what, agreed_plan::kind::switchover) ||
        !take(*line, plan.target) || line->size() > agreed_state::text_bytes_max)
        return false;
    plan.evidence = *line;
    while (auto text = take_text_line(rest, "step")) {
        agreed_plan::step one;
        if (!take(*text, one.step_status, agreed_plan::progress::failed)) return false;
        one.name = take_word(*text);
        one.result = *text;
        const bool is_bounded =
            plan.steps.size() < agreed_state::step_count_max &&
            std::max(one.name.size(), text->size()) <= agreed_state::text_bytes_max;
        if (!is_bounded) return false;
        plan.steps.push_back(std::move(one));
    }
    return true;
}

}  // namespace

std::string text_of(const agreed_state& state)
{
    always_assert(state.servers.size() <= agreed_state::server_count_max);
    always_assert(state.plan.steps.size() <= agreed_state::step_count_max);
    std::string text;
    text.reserve(512);
    auto out = std::back_inserter(text);
    fmt::format_to(out, "state {} {}\ncluster {}\n", state.id.term, state.id.number, state.cluster);
    fmt::format_to(out, "epoch {}\nprimary {}\ncandidate {}\n", state.memory.epoch,
                   state.memory.primary, state.memory.candidate);
    fmt::format_to(out, "system {}\ntimeline {}\nswitched {}\nclosed {}\n", state.system_identifier,
                   state.timeline, state.switch_lsn, state.is_closed ? 1 : 0);
    for (const auto& server : state.servers) {
        fmt::format_to(out, "server {} {} {}\n", number_of(server.attachment_state),
                       number_of(server.why), server.requested_by);
    }
    fmt::format_to(out, "plan {} {} {}\n", number_of(state.plan.what), state.plan.target,
                   one_line(state.plan.evidence));
    for (const auto& step : state.plan.steps) {
        fmt::format_to(out, "step {} {} {}\n", number_of(step.step_status), one_word(step.name),
                       one_line(step.result));
    }
    always_assert(text.size() <= agreed_state::total_bytes_max);
    return text;
}

std::optional<agreed_state> take_agreed_state(std::string_view& rest)
{
    agreed_state state;
    int is_closed = 0;
    const bool is_valid = take_id(rest, state.id) && take_value(rest, "cluster", state.cluster) &&
                          take_value(rest, "epoch", state.memory.epoch) &&
                          take_value(rest, "primary", state.memory.primary) &&
                          take_value(rest, "candidate", state.memory.candidate) &&
                          take_value(rest, "system", state.system_identifier) &&
                          take_value(rest, "timeline", state.timeline) &&
                          take_value(rest, "switched", state.switch_lsn) &&
                          take_value(rest, "closed", is_closed) &&
                          take_servers(rest, state.servers) && take_plan(rest, state.plan);
    if (!is_valid) return std::nullopt;
    state.is_closed = is_closed != 0;
    return state;
}

}  // namespace pgtorii::ha
