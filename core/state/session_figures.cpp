#include "core/state/session_figures.hpp"

namespace pgtorii::core {

figures_board::figures_board(int worker_count)
{
    for (int i = 0; i < worker_count; ++i) workers_.push_back(std::make_unique<worker_figures>());
}

database_figures& figures_board::of_database(std::string_view name, int worker)
{
    const std::lock_guard guard{mutex_};
    auto found = databases_.find(name);
    if (found == databases_.end()) {
        const auto known = databases_.size() < database_count_max ? name : std::string_view{};
        auto& made = databases_[std::string{known}];
        if (!made) made = std::make_unique<database_figures[]>(workers_.size());
        return made[static_cast<std::size_t>(worker)];
    }
    return found->second[static_cast<std::size_t>(worker)];
}

std::uint64_t figures_board::session_count(session_activity what) const
{
    std::uint64_t all = 0;
    for (const auto& each : workers_) all += each->of(what).get();
    return all;
}

duration_counts figures_board::turn_waits() const
{
    duration_counts all;
    for (const auto& each : workers_) all += each->turn_waits.get();
    return all;
}

duration_counts figures_board::units(int node, routing::target where) const
{
    duration_counts all;
    for (const auto& each : workers_) {
        all += each->units.at(static_cast<std::size_t>(node))
                   .at(static_cast<std::size_t>(where))
                   .get();
    }
    return all;
}

std::uint64_t figures_board::busy_count(int node) const
{
    std::uint64_t all = 0;
    for (const auto& each : workers_) all += each->busy.at(static_cast<std::size_t>(node)).get();
    return all;
}

std::uint64_t figures_board::commit_count(commit_outcome outcome) const
{
    std::uint64_t sum = 0;
    for (const auto& each : workers_)
        sum += each->interrupted_commits.at(static_cast<std::size_t>(outcome)).get();
    return sum;
}

std::uint64_t figures_board::reason_count(routing::reason why) const
{
    std::uint64_t all = 0;
    for (const auto& each : workers_) all += each->reasons[static_cast<std::size_t>(why)].get();
    return all;
}

std::vector<database_counts> figures_board::databases() const
{
    const std::lock_guard guard{mutex_};
    std::vector<database_counts> all;
    for (const auto& [name, of_workers] : databases_) {
        auto& sum = all.emplace_back(database_counts{.name = name});
        for (std::size_t i = 0; i < workers_.size(); ++i) {
            const auto& each = of_workers[i];
            sum.transactions += each.transactions.get();
            sum.queries += each.queries.get();
            sum.received_bytes += each.received_bytes.get();
            sum.sent_bytes += each.sent_bytes.get();
            sum.transaction_time += std::chrono::microseconds{each.transaction_time.get()};
            sum.query_time += std::chrono::microseconds{each.query_time.get()};
            sum.wait_time += std::chrono::microseconds{each.wait_time.get()};
        }
    }
    return all;
}

}  // namespace pgtorii::core
