#include "core/reload/reload_result.hpp"

namespace pgtorii::core {

std::string reload_result::detail() const
{
    std::string text;
    for (const auto& each : reasons) {
        if (!text.empty()) text += text.ends_with('.') ? " " : "; ";
        text += each;
    }
    return text;
}

std::string_view name_of(reload_status status)
{
    switch (status) {
    case reload_status::applied: return "applied";
    case reload_status::rejected: return "rejected";
    case reload_status::restart_required: return "restart_required";
    }
    return {};
}

}  // namespace pgtorii::core
