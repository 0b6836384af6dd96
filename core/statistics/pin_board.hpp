#pragma once

#include "core/base/session_key.hpp"

#include <chrono>
#include <map>
#include <mutex>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace pgtorii::core {

/// The sessions that keep their links although the pool mode shares links: for SHOW POOL_PINS. Any
/// thread; a pin is rare, so one mutex will do.
class pin_board {
public:
    struct pin {
        std::string user;
        std::string database;
        std::string application_name;
        std::string client;  ///< Address and port.
        std::string why;
        std::chrono::system_clock::time_point since;
    };

    void add(session_key session, pin what)
    {
        const std::lock_guard guard{mutex_};
        pins_.insert_or_assign(session, std::move(what));
    }
    void remove(session_key session)
    {
        const std::lock_guard guard{mutex_};
        pins_.erase(session);
    }
    /// The oldest first.
    std::vector<pin> all() const;

    /// Describes the pins that fill at least half of a limit of `slot_count` pool slots, for the
    /// log. An empty `user` or `database` matches all. Returns an empty string if there are fewer,
    /// or within a minute of the last description.
    std::string report_shortage(std::string_view user, std::string_view database,
                                std::size_t slot_count, std::chrono::system_clock::time_point now);

private:
    mutable std::mutex mutex_;
    std::map<session_key, pin> pins_;
    std::chrono::system_clock::time_point reported_at_{};
};

}  // namespace pgtorii::core
