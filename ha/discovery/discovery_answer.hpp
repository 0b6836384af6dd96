#pragma once

#include <chrono>
#include <optional>
#include <string>
#include <vector>

namespace pgtorii::ha {

struct listed_server {
    std::string host;
    int port = 0;
    std::string name{};                              ///< Empty if the source has no names.
    std::optional<std::chrono::microseconds> lag{};  ///< Nullopt if the source reports none.
    bool is_configured = false;                      ///< It is a backend of pgpool.conf.
};

/// The server list from a source of backend_discovery.
struct discovery_answer {
    std::vector<listed_server> servers{};
    std::string failure{};  ///< Empty if the source has responded.
};

}  // namespace pgtorii::ha
