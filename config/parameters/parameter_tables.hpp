#pragma once

#include "config/parameters/parameter.hpp"

/// The parts of the parameter table, one for each parameters_*.cpp: use sections() of
/// parameter.hpp.
namespace pgtorii::config {

std::span<const section> connections_parameters();
std::span<const section> security_parameters();
std::span<const section> pools_parameters();
std::span<const section> logs_parameters();
std::span<const section> routing_parameters();
std::span<const section> availability_parameters();
std::span<const section> managed_servers_parameters();
std::span<const section> watchdog_parameters();
std::span<const section> administration_parameters();
std::span<const section> caches_parameters();

}  // namespace pgtorii::config
