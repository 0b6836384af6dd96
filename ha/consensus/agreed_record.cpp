#include "ha/consensus/agreed_record.hpp"

#include "ha/record/record_text.hpp"

#include <algorithm>

namespace pgtorii::ha {
namespace {

constexpr std::string_view record_step = "record";
constexpr std::size_t part_bytes = agreed_state::text_bytes_max;
/// Replaces spaces in the record's text, which is stored in step names that must be one word.
constexpr char space_mark = '\x7f';

static_assert(record_bytes_max <= (agreed_state::step_count_max - 1) * 2 * part_bytes);

}  // namespace

void put_record_text(agreed_plan& plan, std::string_view text)
{
    const auto take_part = [&text] {
        std::string part{text.substr(0, part_bytes)};
        text.remove_prefix(part.size());
        std::ranges::replace(part, ' ', space_mark);
        return part;
    };
    plan.steps = {{.name = std::string{record_step}}};
    while (!text.empty()) plan.steps.push_back({.name = take_part(), .result = take_part()});
}

std::string take_record_text(agreed_plan& plan)
{
    if (plan.steps.empty() || plan.steps.front().name != record_step) return {};
    std::string text;
    for (std::size_t i = 1; i < plan.steps.size(); ++i)
        text += plan.steps[i].name + plan.steps[i].result;
    plan.steps.clear();
    std::ranges::replace(text, space_mark, ' ');
    return text;
}

agreed_state with_record(agreed_state state, const cluster_record& record)
{
    using kind = agreed_plan::kind;
    const auto& plan = record.plan;
    const bool is_promoting = plan.step == plan_step::promoting;
    state.memory = {.epoch = record.epoch,
                    .primary = record.primary,
                    .candidate = is_promoting ? plan.candidate : -1};
    state.is_closed = plan.forbids_writes();
    state.servers.clear();
    for (const auto& node : record.nodes) {
        if (node.state == node_state::detached)
            state.servers.push_back({.attachment_state = agreed_server::attachment::detached,
                                     .why = agreed_server::reason::administrator});
        else
            state.servers.emplace_back();
    }
    const bool is_draining = plan.holds_clients() && !plan.forbids_writes();
    state.plan = {.what = is_promoting  ? kind::failover
                          : is_draining ? kind::switchover
                                        : kind::none,
                  .target = record.primary};
    put_record_text(state.plan, text_of(record));
    return state;
}

void apply_detached_nodes(cluster_record& record, const agreed_state& state)
{
    for (int id = 0; id < std::ssize(state.servers); ++id) {
        auto& node = record.edit(id);
        if (state.servers[static_cast<std::size_t>(id)].attachment_state ==
            agreed_server::attachment::detached)
            node.state = node_state::detached;
        else if (node.state == node_state::detached)
            node.state = id == record.primary ? node_state::serving : node_state::rejoining;
    }
}

cluster_record record_of(const agreed_state& state)
{
    auto plan = state.plan;
    auto record = read_cluster_record(take_record_text(plan));
    if (!record) {
        const auto id = [](int node) {
            return node >= 0 && node <= int{config::backend_index_max} ? node : -1;
        };
        record = {.epoch = state.memory.epoch, .primary = id(state.memory.primary)};
        record->nodes.resize(state.servers.size());
        // Restore an unfinished promotion. Without a watchdog, older versions stored only its
        // candidate, with no plan and term 0.
        if (id(state.memory.candidate) >= 0 && (is_promoting(state) || state.id.term == 0))
            record->plan = {.step = plan_step::promoting, .candidate = state.memory.candidate};
    }
    apply_detached_nodes(*record, state);
    return std::move(*record);
}

}  // namespace pgtorii::ha
