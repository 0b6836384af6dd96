#pragma once

#include "ha/orders/sql_action_io.hpp"

#include <optional>
#include <string>

namespace pgtorii::ha {

/// Changes a standby's primary_conninfo without a restart (PostgreSQL 13 and later).
///
/// A *seal* is an invalid option in that setting, which stops the WAL receiver. It also serves as a
/// fencing token: each change is made under a lock, and only if the seal is still the expected one.
/// A delayed action therefore cannot undo the seal of a later failover.
class conninfo_edit {
public:
    /// Without `expected_seal`, any seal is replaced.
    conninfo_edit(sql_action& standby, std::optional<std::string> expected_seal)
        : standby_(standby),
          expected_seal_(std::move(expected_seal))
    {
    }

    /// Returns the setting without its seal.
    runtime::awaitable<std::string> read();
    /// Returns the value that ALTER SYSTEM overrides; empty if there is none.
    runtime::awaitable<std::string> read_overridden();
    /// Sets primary_conninfo, or resets it for nullopt, and reloads the configuration.
    runtime::awaitable<void> write(std::optional<std::string> conninfo);
    /// Makes primary_conninfo invalid, and returns when the WAL receiver has stopped. An empty
    /// setting is left alone.
    runtime::awaitable<void> seal(std::string token);
    runtime::awaitable<void> unseal();

    /// Whether the sealed value came from another file than postgresql.auto.conf.
    bool overrides_file() const;
    /// Returns the standby's result, with order_result::had_no_effect filled in.
    order_result result() const;

private:
    runtime::awaitable<std::string> lock();
    runtime::awaitable<void> stop_receiver();

    sql_action& standby_;
    std::optional<std::string> expected_seal_;
    bool had_no_effect_ = false;
};

}  // namespace pgtorii::ha
