#include "admin/rest/web_balancing.hpp"

#include "admin/problems/suggestions.hpp"
#include "admin/rest/web_json.hpp"

#include <boost/json/array.hpp>

namespace pgtorii::admin {
namespace {

/// Leaves out a suggestion if the measured statements show that it would not help.
boost::json::array suggestions_for(const config::settings& settings, const core::server_time& time)
{
    const auto may_help = [&time](routing::reason why) {
        return time.total().count() == 0 || time.of(core::read_on_primary(why)).count() > 0;
    };
    boost::json::array all;
    const auto add = [&all](const std::optional<problems::suggestion>& each) {
        if (!each) return;
        all.push_back(boost::json::object{{"message", json_text(each->message)},
                                          {"hint", json_text(each->hint)}});
    };
    if (may_help(routing::reason::transaction_batched))
        add(problems::suggest_driver_transactions(settings));
    if (may_help(routing::reason::transaction_may_write))
        add(problems::suggest_read_write_transactions(settings));
    return all;
}

}  // namespace

boost::json::object load_balancing_of(const config::settings& settings,
                                      const core::server_time_period& recent)
{
    const bool is_measured = settings.query_stats_size > 0;
    const auto time = is_measured ? recent.time : core::server_time{};
    const auto share_of = [&time](clock::duration part) {
        const auto share = time.share_of(part);
        return json_optional(share.has_value(), share.value_or(0));
    };
    boost::json::array reads;
    for (const auto& each : time.reads_on_primary()) {
        reads.push_back(boost::json::object{{"reason", json_text(routing::name_of(each.why))},
                                            {"why", json_text(routing::primary_text_of(each.why))},
                                            {"remedy", json_text(routing::remedy_of(each.why))},
                                            {"seconds", json_seconds(each.time)},
                                            {"share", share_of(each.time)}});
    }
    return {{"measured", is_measured},
            {"since", json_time(recent.since)},
            {"server_seconds", json_seconds(time.total())},
            {"standby_share", share_of(time.of(core::time_account::standby))},
            {"primary_reads", std::move(reads)},
            {"suggestions", suggestions_for(settings, time)}};
}

}  // namespace pgtorii::admin
