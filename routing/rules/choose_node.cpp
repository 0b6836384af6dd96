#include "routing/rules/choose_node.hpp"

#include "routing/rules/decision.hpp"
#include "routing/rules/rules.hpp"

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <limits>

namespace pgtorii::routing {

namespace {

bool is_valid(const ha::cluster_view& view, int id)
{
    return id >= 0 && static_cast<std::size_t>(id) < view.nodes.size() &&
           view.nodes[static_cast<std::size_t>(id)].is_valid();
}

int fallback(const ha::cluster_view& view)
{
    return is_valid(view, view.primary) ? view.primary : view.main_node();
}

bool takes_reads(const ha::node_view& node)
{
    return node.is_valid() && !node.is_closed && node.weight_normalized > 0;
}

/// Returns a number in (0, 1) that is uniform over the keys, and independent for each index.
/// Source: Steele, Lea and Flood, "Fast splittable pseudorandom number generators" (SplitMix64).
double uniform_of(std::uint64_t key, int index)
{
    auto bits = key + 0x9e37'79b9'7f4a'7c15U * static_cast<std::uint64_t>(index + 2);
    bits = (bits ^ (bits >> 30U)) * 0xbf58'476d'1ce4'e5b9U;
    bits = (bits ^ (bits >> 27U)) * 0x94d0'49bb'1331'11ebU;
    return (static_cast<double>((bits ^ (bits >> 31U)) >> 12U) + 0.5) * 0x1p-52;
}

/// By weight among the valid nodes that `is_candidate` takes: the last one whose preceding sum is
/// not above the draw. -1 when none of them has a weight.
template <class Predicate>
int draw_by_weight(const ha::cluster_view& view, double draw, Predicate is_candidate)
{
    const auto counts = [&](const ha::node_view& node) {
        return takes_reads(node) && is_candidate(node);
    };
    double total = 0;
    for (const auto& node : view.nodes) total += counts(node) ? node.weight_normalized : 0;
    int chosen = -1;
    double before = 0;
    for (const auto& node : view.nodes) {
        if (!counts(node)) continue;
        if (chosen < 0 || before <= draw * total) chosen = node.id;
        before += node.weight_normalized;
    }
    return chosen;
}

/// Applies a redirect entry. `pick(draw, except)` chooses by weight among all nodes but `except`,
/// or returns -1.
template <class Pick>
int follow_redirect(const ha::cluster_view& view, const config::redirect_list::entry* wish,
                    double draw, const node_set& excluded, Pick pick)
{
    const auto choose = [&](double with, int except) {
        const int chosen = pick(with, except);
        return chosen >= 0 ? chosen : fallback(view);
    };
    if (wish == nullptr) return choose(draw, -1);
    // One draw serves both choices: within its part it is uniform again.
    const bool is_taken = draw < wish->ratio;
    const double rest = is_taken ? draw / wish->ratio : (draw - wish->ratio) / (1 - wish->ratio);
    if (wish->target == config::redirect_target::standby) {
        if (!is_taken && is_valid(view, view.primary)) return view.primary;
        return choose(is_taken ? rest : draw, view.primary);
    }
    int named = wish->target == config::redirect_target::primary ? view.primary : wish->node;
    if (wish->target == config::redirect_target::node &&
        static_cast<std::size_t>(named) >= view.nodes.size()) {
        named = view.main_node();
    }
    if (!is_valid(view, named) ||
        (named != view.primary && excluded[static_cast<std::size_t>(named)]))
        return choose(draw, -1);
    return is_taken ? named : choose(rest, named);
}

}  // namespace

int choose_node(const ha::cluster_view& view, double draw)
{
    return choose_node(view, nullptr, draw);
}

int choose_node(const ha::cluster_view& view, const config::redirect_list::entry* wish, double draw)
{
    return follow_redirect(view, wish, draw, {}, [&view](double with, int except) {
        return draw_by_weight(view, with, [except](const auto& node) { return node.id != except; });
    });
}

int choose_node_by_key(const ha::cluster_view& view, const config::redirect_list::entry* wish,
                       std::uint64_t key, const node_set& excluded)
{
    return follow_redirect(view, wish, uniform_of(key, -1), excluded, [&](double, int except) {
        int chosen = -1;
        double best = 0;
        for (const auto& node : view.nodes) {
            if (!takes_reads(node) || node.id == except ||
                excluded[static_cast<std::size_t>(node.id)])
                continue;
            const double score = node.weight_normalized / -std::log(uniform_of(key, node.id));
            if (score > best) chosen = node.id;
            best = std::max(best, score);
        }
        return chosen;
    });
}

int choose_least_delayed(const ha::cluster_view& view, const rules& rules, double draw)
{
    const bool is_by_time = rules.parameters().delay_threshold_by_time.count() > 0;
    const auto delay_of = [is_by_time](const ha::node_view& node) {
        return is_by_time ? node.replication_delay_time.count() : node.replication_delay;
    };
    const auto is_candidate = [&](const ha::node_view& node) {
        return takes_reads(node) && node.id != view.primary && !rules.is_late(node);
    };
    auto smallest = std::numeric_limits<std::int64_t>::max();
    for (const auto& node : view.nodes) {
        if (is_candidate(node)) smallest = std::min(smallest, std::int64_t{delay_of(node)});
    }
    return draw_by_weight(view, draw, [&](const auto& node) {
        return is_candidate(node) && delay_of(node) == smallest;
    });
}

}  // namespace pgtorii::routing
