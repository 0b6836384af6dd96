#include "admin/check/check_findings.hpp"

#include "config/text/text.hpp"
#include "ha/view/error.hpp"

#include <fmt/format.h>

#include <utility>

namespace pgtorii::admin::check {

config::diagnostic finding(config::severity level, std::string place, std::string_view message,
                           std::string_view hint)
{
    return {level, std::move(place), 0, config::printable(message), config::printable(hint)};
}

std::string cause_of(const ha::observation& observed)
{
    if (!observed.message.empty()) return shortened(observed.message);
    // The error's default message names health_check_timeout, but another limit may apply.
    if (observed.failure == ha::errc::check_late)
        return "no response within connect_timeout or health_check_timeout";
    return observed.failure.message();
}

config::diagnostic as_finding(const configuration& conf, const problems::problem& item,
                              const std::string& file)
{
    auto place = item.node < 0 ? file : place_of(conf.node(item.node));
    const auto hint = problems::hint_for_manager(conf, item.hint);
    if (item.detail.empty()) return finding(item.level, std::move(place), item.message, hint);
    // A detail that is a full sentence precedes the hint. A server error is appended to the
    // message.
    if (item.detail.ends_with('.') && !item.detail.ends_with("..."))
        return finding(item.level, std::move(place), item.message, item.detail + ' ' + hint);
    return finding(item.level, std::move(place), item.message + ": " + item.detail, hint);
}

std::vector<config::diagnostic> as_findings(const configuration& conf,
                                            const std::vector<problems::problem>& all)
{
    std::vector<config::diagnostic> found;
    for (const auto& each : all) found.push_back(as_finding(conf, each, conf.file));
    return found;
}

}  // namespace pgtorii::admin::check
