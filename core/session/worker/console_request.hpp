#pragma once

#include <functional>
#include <memory>
#include <set>
#include <string>

namespace pgtorii::core {

/// Holds a command of the PgBouncer-style admin console.
struct console_request {
    std::string text;
    std::string user;
    std::string client;               ///< The client's address, for the log.
    bool is_admin = false;            ///< If false, the user may only read.
    std::function<bool()> is_wanted;  ///< Returns false if the client is gone or has canceled.
};

/// Lists the paused databases; an empty name means all. Null if none is paused.
using paused_databases = std::shared_ptr<const std::set<std::string>>;

}  // namespace pgtorii::core
