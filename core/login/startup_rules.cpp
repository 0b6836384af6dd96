#include "core/login/startup_rules.hpp"

#include "config/parameters/definitions.hpp"
#include "core/base/ascii.hpp"

#include <algorithm>

namespace pgtorii::core {

protocol::startup_parameters parameters_for_definition(const config::settings& settings,
                                                       protocol::startup_parameters given)
{
    std::erase_if(given, [&settings](const auto& each) {
        return std::ranges::any_of(settings.ignore_startup_parameters, [&each](const auto& name) {
            return equals_ignoring_case(each.first, name);
        });
    });
    for (const auto& [name, value] : settings.definition->settings)
        add_missing_parameter(given, name, value);
    return given;
}

void add_missing_parameter(protocol::startup_parameters& parameters, std::string_view name,
                           std::string_view value)
{
    const auto lower = lower_case(name);
    const auto is_same = [&lower](const auto& each) { return lower_case(each.first) == lower; };
    if (std::ranges::any_of(parameters, is_same)) return;
    const auto next = std::ranges::find_if(
        parameters, [&lower](const auto& each) { return lower_case(each.first) > lower; });
    parameters.emplace(next, name, value);
}

}  // namespace pgtorii::core
