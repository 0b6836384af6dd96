#pragma once

#include "core/settings/keepalive_interval.hpp"
#include "core/settings/login_defaults.hpp"

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>

namespace pgtorii::core {

/// Asks a server for its login_defaults, and collects the answer. Without I/O.
class login_query {
public:
    /// The source of the database's OID. An administrator may have revoked access to a catalog, so
    /// the next method is tried after an error.
    enum class method : std::uint8_t { by_database, by_activity, none };

    /// Without `lists_values`, the answer has only the version and the load time.
    login_query(method first, bool lists_values) : method_(first), lists_values_(lists_values) {}

    bool is_due() const { return !is_answered_ && method_ != method::none; }
    /// Returns the query for a new connection.
    std::string sql() const;
    /// Returns the query for a connection of `user` in any state.
    std::string sql_for(std::string_view user) const;
    /// Takes the body of a DataRow. Returns false if it is malformed.
    bool take_row(std::span<const std::byte> body);
    void take_error(std::string_view sqlstate);
    /// Takes ReadyForQuery.
    void finish();

    bool is_answered() const { return is_answered_; }
    bool lists_values() const { return lists_values_; }
    /// Returns true if the last error was a lack of privileges.
    bool is_denied() const { return is_denied_; }
    method last_method() const { return method_; }
    const login_defaults& answer() const { return answer_; }
    /// Returns default_transaction_isolation.
    const std::string& isolation() const { return isolation_; }
    /// Returns a hash of the built-in settings that results depend on.
    std::uint64_t result_settings() const { return result_settings_; }
    /// Returns the interval that suits the connection's idle timeouts.
    keepalive_interval keepalive() const { return keepalive_; }

private:
    std::string version_sql(std::string_view user_expression) const;

    method method_;
    bool lists_values_;
    bool is_answered_ = false;
    bool is_denied_ = false;
    login_defaults answer_;
    std::string isolation_;
    std::uint64_t result_settings_ = 0;
    keepalive_interval keepalive_;
};

}  // namespace pgtorii::core
