#include "admin/rest/web_message.hpp"

#include "core/base/ascii.hpp"

#include <boost/asio/buffer.hpp>
#include <boost/beast/http/error.hpp>
#include <boost/beast/http/parser.hpp>
#include <boost/beast/http/string_body.hpp>
#include <boost/beast/http/write.hpp>
#include <boost/json/object.hpp>
#include <boost/json/serialize.hpp>
#include <boost/url/pct_string_view.hpp>
#include <fmt/chrono.h>
#include <fmt/format.h>
#include <fmt/ostream.h>

#include <algorithm>
#include <ctime>

namespace pgtorii::admin {

namespace {

namespace http = boost::beast::http;

std::string text_of(boost::beast::string_view view)
{
    return {view.data(), view.size()};
}

/// Decodes percent-encoding. Returns nullopt for an invalid escape.
std::optional<std::string> decode(std::string_view text, bool plus_means_space)
{
    const auto encoded = boost::urls::make_pct_string_view(text);
    if (!encoded) return std::nullopt;
    boost::urls::encoding_opts options;
    options.space_as_plus = plus_means_space;
    return encoded->decode(options);
}

}  // namespace

struct web_reader::parser {
    parser()
    {
        http_parser.header_limit(head_bytes_max);
        http_parser.body_limit(body_bytes_max);
        http_parser.eager(true);
    }

    http::request_parser<http::string_body> http_parser;
    bool has_sent_continue = false;
};

web_reader::web_reader() = default;
web_reader::~web_reader() = default;

web_response web_error(unsigned status, std::string_view message, std::string_view detail)
{
    boost::json::object payload{
        {"error", boost::json::string_view{message.data(), message.size()}}};
    if (!detail.empty()) payload["detail"] = boost::json::string_view{detail.data(), detail.size()};
    return {.status = status, .body = boost::json::serialize(payload) + "\n"};
}

std::string to_bytes(const web_response& answer, bool keeps_alive, bool is_head)
{
    http::response_header<> head;
    head.result(answer.status);
    head.set(http::field::content_type, answer.type);
    head.set(http::field::content_length, std::to_string(answer.body.size()));
    head.set(http::field::connection, keeps_alive ? "keep-alive" : "close");
    head.set(http::field::cache_control, "no-store");
    head.set("X-Content-Type-Options", "nosniff");
    head.set(http::field::date,
             fmt::format("{:%a, %d %b %Y %H:%M:%S} GMT", fmt::gmtime(std::time(nullptr))));
    for (const auto& [name, value] : answer.fields) head.insert(name, value);
    return fmt::format("{}{}", fmt::streamed(head), is_head ? std::string_view{} : answer.body);
}

bool web_reader::has_partial_request() const
{
    return parser_ && parser_->http_parser.got_some();
}

web_reader::step web_reader::refuse(unsigned status, std::string_view why)
{
    refusal_ = web_error(status, why);
    return step::refuse;
}

// Parses the path and query by hand. Boost.URL's parsers would refuse targets that clients send
// unescaped, such as /metrics?a[]=1.
bool web_reader::read_target(std::string_view target)
{
    // Proxies send the absolute form, whose host overrides the Host header (RFC 9112, 3.2.2).
    const auto slashes = target.find("://");
    const auto scheme = lower_case(target.substr(0, slashes));
    std::string local;
    if (slashes != std::string_view::npos && (scheme == "http" || scheme == "https")) {
        target.remove_prefix(slashes + 3);
        request_.host = target.substr(0, target.find_first_of("/?"));
        target.remove_prefix(request_.host.size());
        local = fmt::format("{}{}", target.starts_with('/') ? "" : "/", target);
        target = local;
    }
    const auto mark = target.find('?');
    const auto path = decode(target.substr(0, mark), false);
    if (!target.starts_with('/') || !path) return false;
    request_.path = *path;
    if (mark == std::string_view::npos) return true;
    for (auto rest = target.substr(mark + 1); !rest.empty();) {
        const auto part = rest.substr(0, rest.find('&'));
        rest.remove_prefix(std::min(part.size() + 1, rest.size()));
        const auto equals = part.find('=');
        const auto name = decode(part.substr(0, equals), true);
        const auto value = equals == std::string_view::npos ? std::string{}
                                                            : decode(part.substr(equals + 1), true);
        if (!name || !value) return false;
        request_.query[*name] = *value;
    }
    return true;
}

web_reader::step web_reader::next(std::string& input)
{
    if (!parser_) parser_ = std::make_unique<parser>();
    auto& http_parser = parser_->http_parser;
    boost::system::error_code failure;
    while (!input.empty() && !http_parser.is_done()) {
        const auto used = http_parser.put(boost::asio::buffer(input), failure);
        input.erase(0, used);
        if (failure || used == 0) break;
    }
    if (failure == http::error::header_limit)
        return refuse(431, "request header is too large (limit 16 kB)");
    if (failure == http::error::body_limit)
        return refuse(413, "request body is too large (limit 256 kB)");
    if (failure && failure != http::error::need_more)
        return refuse(400, fmt::format("invalid HTTP request: {}", failure.message()));
    if (!http_parser.is_done()) {
        if (!http_parser.is_header_done() || parser_->has_sent_continue) return step::wait;
        if (http_parser.get()[http::field::expect] != "100-continue") return step::wait;
        parser_->has_sent_continue = true;
        return step::send_continue;
    }
    auto message = http_parser.release();
    parser_.reset();
    const auto field = [&message](http::field name) { return text_of(message[name]); };
    request_ = {.method = text_of(message.method_string()),
                .path = {},
                .query = {},
                .body = std::move(message.body()),
                .authorization = field(http::field::authorization),
                .content_type = field(http::field::content_type),
                .host = field(http::field::host),
                .origin = field(http::field::origin),
                .fetch_site = text_of(message["Sec-Fetch-Site"]),
                .fetch_mode = text_of(message["Sec-Fetch-Mode"]),
                .keeps_alive = message.keep_alive()};
    if (!read_target({message.target().data(), message.target().size()}))
        return refuse(400, "invalid request target");
    return step::request;
}

}  // namespace pgtorii::admin
