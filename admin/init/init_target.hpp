#pragma once

#include "config/parameters/settings.hpp"
#include "ha/view/cluster_config.hpp"

#include <iosfwd>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

/// `pgtorii init`: where it is to connect, and how.
namespace pgtorii::admin::init {

/// The command can't go on: what() tells the user why.
class failure : public std::runtime_error {
public:
    using std::runtime_error::runtime_error;
};

struct address {
    std::string host;  ///< A leading slash: the directory of a Unix socket.
    int port = 0;

    /// "db1:5432".
    std::string text() const;
    friend bool operator==(const address&, const address&) = default;
};

/// Reads HOST or HOST:PORT; an IPv6 address with a port stands in brackets. Throws failure.
address address_from(std::string_view text, int default_port);

struct target {
    std::vector<address> servers;  ///< At least one.
    ha::check_login login;         ///< Without a password if none was found.
    config::settings tls;          ///< The backend_ssl_* parameters for this login.
};

/// Reads a connection string as libpq does, with its environment variables and its password file.
/// `terminal` hears of a password file that is ignored. Throws failure.
target read_target(std::string_view conninfo, std::ostream& terminal);

}  // namespace pgtorii::admin::init
