#pragma once

#include <functional>
#include <memory>
#include <set>
#include <string>

namespace pgtorii::core {

/// A command of PgBouncer's console.
struct console_question {
    std::string text;
    std::string user;
    std::string client;               ///< For the log: where it is.
    bool may_act = false;             ///< Else it may only look.
    std::function<bool()> is_wanted;  ///< False: the client has gone, or has cancelled it.
};

/// Databases whose transactions wait to begin; an empty name stands for all. Null: none.
using paused_databases = std::shared_ptr<const std::set<std::string>>;

}  // namespace pgtorii::core
