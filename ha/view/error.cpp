#include "ha/view/error.hpp"

#include <string>

namespace pgtorii::ha {
namespace {

const char* text_of(errc value)
{
    switch (value) {
    case errc::connect_late: return "no connection within connect_timeout";
    case errc::check_late: return "no response within health_check_timeout";
    case errc::name_unresolved: return "host name does not resolve";
    case errc::socket_path_too_long: return "path of the Unix-domain socket is too long";
    case errc::connection_lost: return "server closed the connection";
    case errc::reply_unexpected: return "server sent an unexpected message";
    case errc::reply_malformed: return "server sent a malformed message";
    case errc::reply_too_big: return "server response exceeds the size limit of a check";
    case errc::password_missing: return "server asks for a password, and none is configured";
    case errc::authentication_unsupported:
        return "server asks for an authentication method that is not supported";
    case errc::authentication_forbidden:
        return "server uses an authentication method that require_auth does not allow";
    case errc::server_refused: return "server rejected the request";
    case errc::delays_malformed: return "output is not one line with one number for each standby";
    case errc::called_down: return "marked down in backend_down_request (health_check_test)";
    case errc::other_server: return "server has been restarted or replaced since it was verified";
    case errc::identity_unknown:
        return "could not verify the discovered server with pg_postmaster_start_time() or "
               "pg_control_system()";
    case errc::password_command_failed: return "server_password_command failed";
    case errc::password_needs_tls:
        return "server asks for the password from server_password_command in clear text, but the "
               "connection does not use TLS";
    }
    return "unrecognized server check error";
}

class category final : public boost::system::error_category {
public:
    const char* name() const noexcept override { return "pgtorii.ha"; }
    std::string message(int value) const override { return text_of(static_cast<errc>(value)); }
};

}  // namespace

const boost::system::error_category& error_category()
{
    static const category instance;
    return instance;
}

}  // namespace pgtorii::ha
