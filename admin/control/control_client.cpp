#include "admin/control/control_client.hpp"

#include "config/pgbouncer/main_file.hpp"
#include "core/listen/control_socket.hpp"
#include "core/runtime/control/pid_file.hpp"

#include <boost/beast/http/parser.hpp>
#include <boost/beast/http/string_body.hpp>
#include <boost/json/parse.hpp>
#include <boost/json/serialize.hpp>
#include <fmt/format.h>

#include <array>
#include <cerrno>
#include <csignal>
#include <cstring>
#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>
#include <vector>

namespace pgtorii::admin {

namespace {

constexpr std::chrono::seconds control_read_timeout{30};
constexpr std::chrono::milliseconds control_no_timeout{-1};
constexpr std::uint64_t control_response_bytes_max = 256 * 1024 * 1024;
constexpr const char* control_user_hint = "Run the command as the user that runs pgtorii.";

/// Whether `peer`, which listens on the control socket, can be taken for pgtorii. Any user can bind
/// an abstract socket. Another user's process is trusted only if the PID file or the configuration
/// belongs to that user, or the configuration to its group.
bool is_trusted_process(const ucred& peer, const std::filesystem::path& config_file,
                        const std::filesystem::path& pid_file)
{
    if (peer.uid == 0 || peer.uid == ::geteuid()) return true;
    struct stat file{};
    if (::lstat(pid_file.c_str(), &file) == 0 && file.st_uid == peer.uid) return true;
    if (::stat(config_file.parent_path().c_str(), &file) == 0 && file.st_uid == peer.uid)
        return true;
    return ::stat(config_file.c_str(), &file) == 0 &&
           (file.st_uid == peer.uid || file.st_gid == peer.gid);
}

/// Returns the error to report when no process listens on the control socket. `pid_file` is empty
/// if it is unknown.
control_failure no_process_failure(const std::filesystem::path& config_file,
                                   const std::filesystem::path& pid_file)
{
    if (::access(config_file.c_str(), R_OK) != 0) {
        const int cause = errno;
        return control_failure{fmt::format("could not open configuration file \"{}\": {}",
                                           config_file.string(), std::strerror(cause)),
                               cause == EACCES ? control_user_hint : "Specify the file with -f.",
                               cause != EACCES};
    }
    if (const auto pid = runtime::read_pid_file(pid_file); pid && ::kill(*pid, 0) == 0) {
        return control_failure{
            fmt::format("process {} of \"{}\" has no control socket", *pid, pid_file.string()),
            "It is starting, is Pgpool-II or an older pgtorii, or could not create the socket: see "
            "its log.",
            true};
    }
    return control_failure{
        fmt::format("pgtorii is not running with configuration file \"{}\"", config_file.string()),
        "Start it, or specify its configuration file with -f.", true};
}

}  // namespace

control_client::control_client(const std::filesystem::path& config_file)
{
    const auto loaded = config::read_main_file(config_file).loaded;
    const auto& pid_file_name = loaded.values.pid_file_name;
    // Don't rely on the default pid_file_name if pgpool.conf is truncated or unreadable: it may
    // name another instance's PID file.
    const bool is_default = !loaded.places.contains("pid_file_name");
    std::filesystem::path pid_file;
    std::vector names{core::control_socket_for(config_file)};
    if (!pid_file_name.empty() &&
        (!is_default || (!loaded.has_errors() && !loaded.places.empty()))) {
        pid_file = runtime::pid_file_path(pid_file_name, config_file);
        names.insert(is_default ? names.end() : names.begin(),
                     core::control_socket_beside(pid_file));
    }

    std::optional<control_failure> connect_failure;
    for (const auto& name : names) {
        auto socket = core::connect_to_control_socket(name);
        if (socket.has_error()) {
            const int cause = socket.error().value();
            if (cause != EACCES && cause != EAGAIN) continue;
            connect_failure.emplace(fmt::format("could not connect to control socket \"{}\": {}",
                                                name, std::strerror(cause)),
                                    cause == EACCES ? control_user_hint : "");
            continue;
        }
        const auto peer = core::peer_credentials(*socket);
        if (!peer) continue;
        const bool is_permitted = ::geteuid() == 0 || ::geteuid() == peer->uid;
        if (is_permitted && is_trusted_process(*peer, config_file, pid_file)) {
            socket_ = std::move(*socket);
            pid_ = peer->pid;
            return;
        }
        connect_failure.emplace(
            fmt::format("control socket \"{}\" belongs to another user (ID {})", name, peer->uid),
            control_user_hint);
    }
    throw connect_failure.value_or(no_process_failure(config_file, pid_file));
}

control_response control_client::get(std::string_view path)
{
    return call(fmt::format("GET {} HTTP/1.1\r\nHost: localhost\r\n\r\n", path),
                control_read_timeout);
}

control_response control_client::post(std::string_view path, const boost::json::object& body)
{
    const auto text = boost::json::serialize(body);
    return call(fmt::format("POST {} HTTP/1.1\r\nHost: localhost\r\n"
                            "Content-Type: application/json\r\nContent-Length: {}\r\n\r\n{}",
                            path, text.size(), text),
                control_no_timeout);
}

void control_client::wait_for(short events, std::chrono::milliseconds timeout) const
{
    pollfd watched{.fd = socket_.get(), .events = events, .revents = 0};
    if (::poll(&watched, 1, static_cast<int>(timeout.count())) != 0) return;
    throw control_failure{fmt::format("pgtorii (PID {}) did not respond within {} seconds", pid_,
                                      timeout / std::chrono::seconds{1})};
}

control_response control_client::call(std::string_view request, std::chrono::milliseconds timeout)
{
    namespace http = boost::beast::http;
    while (!request.empty()) {
        wait_for(POLLOUT, timeout);
        const auto sent = runtime::send_some(socket_.get(), std::as_bytes(std::span{request}));
        if (sent.has_error()) break;  // an error response may be waiting to be read
        request.remove_prefix(*sent);
    }

    http::response_parser<http::string_body> parser;
    parser.body_limit(control_response_bytes_max);
    parser.eager(true);
    std::string input;
    error_code failure;
    while (!parser.is_done() && (!failure || failure == http::error::need_more)) {
        wait_for(POLLIN, timeout);
        std::array<char, 16 * 1024> part{};
        const auto size =
            runtime::receive_some(socket_.get(), std::as_writable_bytes(std::span{part}));
        if (size.has_error()) {
            throw control_failure{"pgtorii closed the connection unexpectedly",
                                  "The command may have been carried out. See the log."};
        }
        input.append(part.data(), *size);
        input.erase(0, parser.put(boost::asio::buffer(input), failure));
    }
    auto body = boost::json::parse(parser.get().body(), failure);
    if (!parser.is_done() || !body.is_object())
        throw control_failure{"received an invalid response on the control socket"};
    return {.status = parser.get().result_int(), .body = std::move(body.get_object())};
}

}  // namespace pgtorii::admin
