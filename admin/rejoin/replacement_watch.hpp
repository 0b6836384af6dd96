#pragma once

#include "admin/rejoin/proxy_report.hpp"
#include "admin/rejoin/rejoin_options.hpp"

#include <exception>
#include <functional>
#include <string>

namespace pgtorii::admin::rejoin {

/// Returns the address of the primary in `report`, if the local server runs as a primary although
/// that one has replaced it. Throws `failure`.
std::optional<std::string> find_successor(const options& opts, const fs::path& directory,
                                          const proxy_report& report);

/// Waits until the local server runs as a primary although another has replaced it, and returns the
/// address of that one. Changes nothing. `report` gets each lasting error once. Throws `failure` if
/// there is no data directory.
std::string wait_until_replaced(const options& opts,
                                const std::function<void(const std::exception&)>& report);

}  // namespace pgtorii::admin::rejoin
