#include "config/load/unserved.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace pgtorii::config {

std::vector<diagnostic> find_unserved(const settings& values, const std::string& file)
{
    std::vector<diagnostic> found;
    if (!std::ranges::any_of(values.backends, &backend::configured)) {
        found.push_back({severity::warning, file, 0,
                         "no backend is configured: clients will be turned away",
                         "Set backend_hostname0 and backend_port0."});
    }
    return found;
}

}  // namespace pgtorii::config
