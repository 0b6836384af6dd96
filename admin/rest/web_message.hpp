#pragma once

#include "config/auth/ip_address.hpp"

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

/// The subset of HTTP that the status page, REST and metrics need. No I/O.
namespace pgtorii::admin {

struct web_request {
    std::string method;
    std::string path;  ///< Decoded, without the query.
    /// The decoded URL parameters. For a repeated name, the last value wins.
    std::map<std::string, std::string> query;
    std::string body;
    std::string authorization;
    std::string content_type;
    std::string host;
    std::string origin;
    std::string fetch_site;  ///< Browsers send Sec-Fetch-Site and Sec-Fetch-Mode.
    std::string fetch_mode;
    bool keeps_alive = false;
    /// The address that the client connected to.
    std::optional<config::ip_address> local_address{};
};

struct web_response {
    unsigned status = 200;
    std::string body;
    std::string_view type = "application/json";
    std::vector<std::pair<std::string_view, std::string>> fields{};  ///< Additional headers.
};

/// Returns a response with the body {"error": message, "detail": detail}.
web_response web_error(unsigned status, std::string_view message, std::string_view detail = {});

/// Serializes a response. If `is_head` is true, the body is omitted but Content-Length is kept.
std::string to_bytes(const web_response& answer, bool keeps_alive, bool is_head);

/// Parses HTTP requests from a client's input.
class web_reader {
public:
    static constexpr std::uint32_t head_bytes_max = 16 * 1024;
    static constexpr std::uint64_t body_bytes_max = 256 * 1024;

    web_reader();
    ~web_reader();
    web_reader(const web_reader&) = delete;
    web_reader& operator=(const web_reader&) = delete;

    enum class step : std::uint8_t {
        wait,           ///< The request is incomplete.
        send_continue,  ///< The client expects "100 Continue" before it sends the body.
        request,        ///< request() has a complete request.
        refuse,         ///< refusal() has the error response. No more input can be parsed.
    };
    /// Consumes bytes from the beginning of `input`.
    step next(std::string& input);
    const web_request& request() const { return request_; }
    const web_response& refusal() const { return refusal_; }
    /// Returns true if a request has been received in part.
    bool has_partial_request() const;

private:
    struct parser;

    step refuse(unsigned status, std::string_view why);
    bool read_target(std::string_view target);

    std::unique_ptr<parser> parser_;
    web_request request_;
    web_response refusal_;
};

}  // namespace pgtorii::admin
