#pragma once

#include "config/parameters/settings.hpp"
#include "ha/view/cluster_config.hpp"

#include <iosfwd>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

/// `pgtorii init`: the connection parameters.
namespace pgtorii::admin::init {

/// A fatal error. what() is the message for the user.
class failure : public std::runtime_error {
public:
    using std::runtime_error::runtime_error;
};

struct address {
    std::string host;  ///< With a leading slash, the directory of a Unix socket.
    int port = 0;

    /// Returns, for example, "db1:5432".
    std::string text() const;
    friend bool operator==(const address&, const address&) = default;
};

/// Parses HOST or HOST:PORT. An IPv6 address with a port must be in brackets. Throws `failure`.
address address_from(std::string_view text, int default_port);

/// The servers and the login from the connection string.
struct target {
    std::vector<address> servers;  ///< Never empty.
    ha::check_login login;         ///< Without a password if none was found.
    config::settings tls;          ///< The backend_ssl_* parameters for this login.
};

/// Parses a connection string as libpq does, including its environment variables and password file.
/// Warns on `terminal` if the password file is ignored. Throws `failure`.
target read_target(std::string_view conninfo, std::ostream& terminal);

}  // namespace pgtorii::admin::init
