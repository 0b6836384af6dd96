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

/// HTTP as far as the status page, REST and metrics need it, without I/O.
namespace pgtorii::admin {

struct web_request {
    std::string method;
    std::string path;                          ///< Decoded, without the query.
    std::map<std::string, std::string> query;  ///< Decoded; of a name that stands twice the last.
    std::string body;
    std::string authorization;
    std::string content_type;
    std::string host;
    std::string origin;
    std::string fetch_site;  ///< Sec-Fetch-Site and Sec-Fetch-Mode: browsers send them.
    std::string fetch_mode;
    bool keeps_alive = false;
    std::optional<config::ip_address> local_address{};  ///< To which the client has connected.
};

struct web_answer {
    unsigned status = 200;
    std::string body;
    std::string_view type = "application/json";
    std::vector<std::pair<std::string_view, std::string>> fields{};
};

/// {"error": message, "detail": detail}
web_answer web_error(unsigned status, std::string_view message, std::string_view detail = {});

/// The bytes of an answer. `is_head`: its body is only counted.
std::string to_bytes(const web_answer& answer, bool keeps_alive, bool is_head);

/// Finds requests in what a client has sent.
class web_reader {
public:
    static constexpr std::uint32_t head_bytes_max = 16 * 1024;
    static constexpr std::uint64_t body_bytes_max = 256 * 1024;

    web_reader();
    ~web_reader();
    web_reader(const web_reader&) = delete;
    web_reader& operator=(const web_reader&) = delete;

    enum class step : std::uint8_t {
        wait,     ///< More of a request is needed.
        invite,   ///< The client wants to hear "100 Continue" before it goes on.
        request,  ///< request() has one.
        refuse,   ///< refusal() says why; nothing more can be read.
    };
    /// Takes bytes from the head of `input`.
    step next(std::string& input);
    const web_request& request() const { return request_; }
    const web_answer& refusal() const { return refusal_; }
    /// A request has begun, and its end is missing.
    bool is_within() const;

private:
    struct parser;

    step refuse(unsigned status, std::string_view why);
    bool read_target(std::string_view target);

    std::unique_ptr<parser> parser_;
    web_request request_;
    web_answer refusal_;
};

}  // namespace pgtorii::admin
