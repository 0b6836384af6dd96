#include "admin/problems/suggestions.hpp"

#include "config/text/text.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace pgtorii::admin::problems {
namespace {

bool balances_reads(const config::settings& values)
{
    const auto& servers = values.backends;
    const bool has_standbys =
        values.backend_discovery != config::discovery_source::off ||
        (std::ranges::count(servers, true, &config::backend::configured) > 1 &&
         std::ranges::any_of(servers, [](const auto& each) { return each.backend_weight > 0; }));
    return has_standbys && values.load_balance_mode &&
           values.backend_clustering_mode == config::clustering_mode::streaming_replication;
}

}  // namespace

std::string suggestion::text(std::string_view file) const
{
    return fmt::format("{}: suggestion: {}; hint: {}", config::printable(file), message, hint);
}

std::optional<suggestion> suggest_driver_transactions(const config::settings& values)
{
    if (values.load_balance_driver_transactions || !balances_reads(values)) return std::nullopt;
    return suggestion{
        "transactions of pgjdbc and similar drivers stay on the primary",
        "Set load_balance_driver_transactions = on. Use it with causal_reads = global or cluster, "
        "or a program that reads and then writes can lose updates while a standby lags."};
}

std::optional<suggestion> suggest_read_write_transactions(const config::settings& values)
{
    if (values.load_balance_read_write_transactions || !balances_reads(values)) return std::nullopt;
    return suggestion{
        "transactions that are not READ ONLY stay on the primary",
        "Set load_balance_read_write_transactions = on. Use it with "
        "load_balance_driver_transactions = on, and with causal_reads = global or cluster."};
}

}  // namespace pgtorii::admin::problems
