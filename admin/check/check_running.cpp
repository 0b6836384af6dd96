#include "admin/check/check_running.hpp"

#include "admin/check/check_findings.hpp"
#include "admin/control/control_client.hpp"

#include <boost/json/value.hpp>

#include <algorithm>
#include <string_view>

namespace pgtorii::admin::check {
namespace {

/// The codes of the problems that only the running pgtorii can detect.
constexpr std::string_view codes_of_running_process[] = {"secret_rejected",
                                                         "secret_refresh_failed"};

}  // namespace

std::vector<config::diagnostic> check_running_process(const std::string& config_file)
{
    boost::json::value listed;
    try {
        listed = control_client{config_file}.get("/api/problems").body["problems"];
    } catch (const control_failure&) {
        return {};
    }
    if (!listed.is_array()) return {};
    std::vector<config::diagnostic> found;
    for (auto& each : listed.get_array()) {
        const auto text = [&each](const char* key) {
            const auto* const value = each.as_object()[key].if_string();
            return std::string{value ? value->c_str() : ""};
        };
        if (std::ranges::count(codes_of_running_process, text("code")) == 0) continue;
        found.push_back(finding(config::severity::warning, config_file,
                                text("message") + ": " + text("detail"), text("hint")));
    }
    return found;
}

}  // namespace pgtorii::admin::check
