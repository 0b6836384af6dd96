#include "ha/patroni/patroni_io.hpp"

#include "config/text/text.hpp"
#include "core/base/base64.hpp"
#include "core/runtime/log/log.hpp"
#include "ha/client/probe_io.hpp"
#include "protocol/byte_reader.hpp"

#include <boost/beast/http/parser.hpp>
#include <boost/beast/http/string_body.hpp>
#include <boost/beast/http/write.hpp>
#include <boost/json/serialize.hpp>
#include <fmt/format.h>

#include <algorithm>
#include <sstream>

namespace pgtorii::ha {
namespace {

namespace http = boost::beast::http;
using namespace std::chrono_literals;
using runtime::awaitable;

constexpr clock::duration patroni_poll_period = 1s;
constexpr clock::duration patroni_poll_period_without_primary = 200ms;
constexpr clock::duration leader_search_period = 5s;
constexpr std::chrono::milliseconds patroni_request_timeout = 2s;
/// Patroni answers a switchover within twice its loop_wait, and at least 20 s.
constexpr std::chrono::milliseconds patroni_switchover_timeout = 60s;
constexpr std::size_t response_bytes_max = 1024 * 1024;

using http_request = http::request<http::string_body>;

struct http_result {
    std::string body{};
    std::string failure{};  // empty: status 200
    bool is_unanswered = false;
};

awaitable<error_code> read_response(runtime::control_connection& from,
                                    http::response_parser<http::string_body>& parser)
{
    parser.eager(true);
    std::string input;
    std::array<std::byte, 4096> buffer;
    error_code failure;
    for (std::size_t total = 0; !failure && !parser.is_done();) {
        const auto got = co_await from.receive(buffer);
        if (!got) {
            // Patroni speaks HTTP/1.0: the end of the connection ends the body.
            if (!parser.is_header_done() || from.is_late()) co_return got.error();
            parser.put_eof(failure);
            break;
        }
        total += *got;
        if (total > response_bytes_max) co_return errc::reply_too_big;
        input += protocol::as_text(std::span(buffer).first(*got));
        input.erase(0, parser.put(boost::asio::buffer(input), failure));
        if (failure == http::error::need_more) failure = {};
    }
    co_return failure;
}

awaitable<http_result> send_request(runtime::executor home, std::string address,
                                    runtime::tls_context_ptr tls, http_request request,
                                    std::chrono::milliseconds limit)
{
    const auto url = parse_patroni_url(address);
    if (!url)
        co_return http_result{.failure =
                                  "an entry of patroni_urls is not of the form http://host:port"};
    const auto fail = [&](const std::string& why, bool is_unanswered = false) {
        return http_result{.failure = address + ": " + why, .is_unanswered = is_unanswered};
    };
    if (url->uses_tls && !tls) co_return fail("the certificates are not loaded");
    const auto deadline = clock::now() + limit;
    const auto resolver = address_source::shared(home, url->host, url->port);
    const auto addresses = co_await resolver->resolve(clock::now() + patroni_request_timeout);
    if (!addresses) co_return fail(addresses.error().message());

    const bool is_ipv6 = url->host.contains(':');
    request.set(http::field::host,
                fmt::format("{}:{}", is_ipv6 ? "[" + url->host + "]" : url->host, url->port));
    request.keep_alive(false);
    request.prepare_payload();
    std::ostringstream text;
    text << request;
    http::response_parser<http::string_body> parser;
    const auto connection = std::make_shared<runtime::control_connection>(home);
    auto failure = co_await connect(*connection, *addresses, url->host, nullptr,
                                    patroni_request_timeout, deadline);
    if (!failure && url->uses_tls) failure = co_await connection->shake_hands(*tls, url->host);
    if (!failure) failure = co_await connection->send(protocol::as_byte_span(text.view()));
    const bool is_sent = !failure;
    if (is_sent) failure = co_await read_response(*connection, parser);
    if (failure && connection->is_late()) co_return fail("timeout", is_sent);
    if (failure) co_return fail(failure.message());
    auto& response = parser.get();
    if (response.result() == http::status::ok)
        co_return http_result{.body = std::move(response.body())};
    co_return fail(fmt::format("HTTP status {}: {}", response.result_int(),
                               config::printable(response.body().substr(0, 200))));
}

awaitable<http_result> request_status(runtime::executor home, std::string url,
                                      runtime::tls_context_ptr tls)
{
    const http_request request{http::verb::get, "/patroni", 11};
    co_return co_await send_request(home, url, tls, request, patroni_request_timeout);
}

/// Adds the system identifier to an answer. Without one, the answer becomes a failure.
awaitable<patroni_answer> identify(runtime::executor home, patroni_answer answer,
                                   runtime::tls_context_ptr tls)
{
    if (!answer.failure.empty()) co_return answer;
    const auto got = co_await request_status(home, answer.url, tls);
    if (!got.failure.empty()) co_return patroni_answer{.failure = got.failure};
    answer.system_identifier = parse_patroni_status(got.body).system_identifier;
    if (answer.system_identifier != 0) co_return answer;
    co_return patroni_answer{.failure = answer.url + ": the response has no system identifier"};
}

/// Returns true at startup while backends' host names may be unresolved, so that Patroni's members
/// cannot be matched to them by address.
bool is_resolving_backends(const cluster_evidence& observed)
{
    return clock::now() < observed.started + patroni_request_timeout &&
           std::ranges::any_of(
               observed.servers,
               [](const server_evidence& each) {
                   return each.config.is_configured && !each.config.is_discovered &&
                          !each.was_probed();
               });
}

}  // namespace

awaitable<patroni_answer> ask_patroni(runtime::executor home, std::string url,
                                      runtime::tls_context_ptr tls)
{
    const http_request request{http::verb::get, "/cluster", 11};
    const auto got = co_await send_request(home, url, tls, request, patroni_request_timeout);
    if (!got.failure.empty())
        co_return patroni_answer{.failure = got.failure, .is_unanswered = got.is_unanswered};
    auto members = parse_patroni_cluster(got.body);
    if (!members) co_return patroni_answer{.failure = url + ": the response lists no members"};
    co_return patroni_answer{.members = std::move(*members), .url = url};
}

awaitable<std::vector<patroni_answer>> ask_each_patroni(runtime::executor home,
                                                        std::vector<std::string> urls,
                                                        runtime::tls_context_ptr tls)
{
    std::vector<patroni_answer> answers;
    answers.reserve(urls.size());
    for (const auto& url : urls) {
        auto answer = co_await ask_patroni(home, url, tls);
        answers.push_back(co_await identify(home, std::move(answer), tls));
    }
    co_return answers;
}

void patroni::configure(const config::settings& settings)
{
    urls_.clear();
    if (settings.cluster_manager == config::failover_manager::patroni)
        urls_ = settings.patroni_urls.items;
    if (urls_.empty()) no_load_balance_.clear();
    std::vector<std::shared_ptr<address_source>> sources;
    for (const auto& each : urls_) {
        if (const auto url = parse_patroni_url(each))
            sources.push_back(address_source::shared(home_, url->host, url->port));
    }
    sources_ = std::move(sources);
    const auto login = settings.patroni_user + ":" + plain_password(settings.patroni_password);
    authorization_ =
        settings.patroni_user.empty()
            ? ""
            : "Basic " + to_base64(std::vector<unsigned char>(login.begin(), login.end()));
    wake_.cancel();
}

awaitable<void> patroni::watch()
{
    for (;;) {
        co_await refresh();
        co_await prefer_leader();
        wake_.expires_after(servers_.view()->primary < 0 ? patroni_poll_period_without_primary
                                                         : patroni_poll_period);
        if (urls_.empty() && members_.empty()) wake_.expires_at(clock::time_point::max());
        static_cast<void>(co_await wake_.async_wait(runtime::tuple_token));
    }
}

/// The first request of an outage cannot be avoided. It does least harm at the leader, which sends
/// the failsafe requests and receives none.
awaitable<void> patroni::prefer_leader()
{
    if (members_.empty() || urls_.size() < 2 || clock::now() < next_leader_search_) co_return;
    next_leader_search_ = clock::now() + leader_search_period;
    const auto urls = urls_;  // a reload can change them meanwhile
    for (const auto& url : urls) {
        const auto got = co_await request_status(home_, url, tls_);
        const auto status = parse_patroni_status(got.body);
        if (!status.is_leader) continue;
        backoff_.on_status(url, status.store_time, clock::now());
        std::ranges::rotate(urls_, std::ranges::find(urls_, url));
        co_return;
    }
}

awaitable<patroni_answer> patroni::ask(std::string url)
{
    if (backoff_.is_suspended(url)) {
        const auto got = co_await request_status(home_, url, tls_);
        if (!got.failure.empty()) co_return patroni_answer{.failure = got.failure};
        backoff_.on_status(url, parse_patroni_status(got.body).store_time, clock::now());
        if (backoff_.is_suspended(url))
            co_return patroni_answer{
                .failure = url + ": a request has timed out; the next one waits until Patroni "
                                 "has reached its store"};
    }
    auto answer = co_await ask_patroni(home_, url, tls_);
    if (answer.is_unanswered) backoff_.on_timeout(urls_, clock::now());
    if (answer.failure.empty()) backoff_.on_answer();
    co_return answer;
}

awaitable<std::vector<patroni_answer>> patroni::ask_each()
{
    const auto urls = urls_;
    std::vector<patroni_answer> answers;
    for (const auto& url : urls) {
        auto answer = co_await ask(url);
        answers.push_back(co_await identify(home_, std::move(answer), tls_));
    }
    co_return answers;
}

awaitable<patroni_answer> patroni::ask_any()
{
    patroni_answer answer;
    for (std::size_t tried = 0; tried < urls_.size(); ++tried) {
        answer = co_await ask(urls_.front());
        if (answer.failure.empty() || urls_.empty()) break;
        std::ranges::rotate(urls_, urls_.begin() + 1);
    }
    co_return answer;
}

bool patroni::may_be_other_cluster(const patroni_answer& answer) const
{
    const auto address = [](const patroni_member& each) {
        return std::tie(each.name, each.host, each.port);
    };
    const auto observed = servers_.state().evidence();
    const auto* const leader = observed.managers_leader();
    return !std::ranges::is_permutation(answer.members, members_, {}, address, address) ||
           (leader && leader->answers && leader->facts.system_identifier != system_identifier_);
}

/// Fetches Patroni's members. With discovery there is no list of backends to exclude another
/// cluster, so the system identifier is checked.
awaitable<patroni_answer> patroni::ask_own_cluster()
{
    // One URL is enough once a primary is known. Before that, no recorded timeline exposes a stale
    // answer, so all URLs are compared.
    if (system_identifier_ != 0 && servers_.state().evidence().had_primary) {
        auto answer = co_await ask_any();
        if (answer.members.empty() || !may_be_other_cluster(answer)) co_return answer;
        answer = co_await identify(home_, std::move(answer), tls_);
        if (answer.system_identifier == system_identifier_) co_return answer;
    }
    const auto answers = co_await ask_each();
    const auto observed = servers_.state().evidence();
    known_cluster known{servers_.state().decided().system_identifier};
    if (observed.had_primary && system_identifier_ != 0)
        known.system_identifier = system_identifier_;
    known.responds = std::ranges::any_of(observed.servers, [&](const server_evidence& each) {
        return each.answers && each.facts.system_identifier == known.system_identifier;
    });
    auto chosen = choose_answer(answers, known);
    if (chosen.members.empty()) co_return chosen;
    system_identifier_ = chosen.system_identifier;
    std::ranges::rotate(urls_, std::ranges::find(urls_, chosen.url));
    co_return chosen;
}

awaitable<void> patroni::refresh()
{
    // Without a primary, ask another Patroni member each time, in case one has stale data.
    if (servers_.view()->primary < 0 && !urls_.empty())
        std::ranges::rotate(urls_, urls_.begin() + 1);
    auto request = servers_.state().config().discovers() ? ask_own_cluster() : ask_any();
    auto answer = co_await std::move(request);
    if (servers_.state().config().discovers() &&
        !is_resolving_backends(servers_.state().evidence())) {
        match(answer.members);
        listener_(answer);
    }
    members_ = std::move(answer.members);
    answering_url_ = answer.url;
    if (members_.empty()) {
        if (!urls_.empty())
            warn("Patroni does not respond", answer.failure,
                 "Check patroni_urls. Meanwhile pgtorii acts as with cluster_manager = none.");
        co_return servers_.take_report(std::nullopt);
    }
    auto report = match(members_);
    report.system_identifier = system_identifier_;
    const auto observed = servers_.state().evidence();
    std::erase_if(no_load_balance_, [&observed](int node) { return !observed.find(node); });
    keep_tags(report, members_, no_load_balance_);
    no_load_balance_ = report.no_load_balance;
    if (report.has_leader && report.leader < 0 && observed.is_complete) {
        const auto& leader = *std::ranges::find_if(members_, &patroni_member::is_leader);
        warn(
            fmt::format("Patroni's leader \"{}\" is not a backend", config::printable(leader.name)),
            fmt::format("Its address is {}:{}.", config::printable(leader.host), leader.port),
            "Add it, or set backend_application_nameN to its name.");
    } else {
        warning_.clear();
    }
    servers_.take_report(report);
}

manager_report patroni::match(std::vector<patroni_member>& members) const
{
    const auto has_address = [this](int node, const patroni_member& member) {
        const auto address = literal_address(member.host, member.port);
        return address &&
               std::ranges::count(servers_.view()->nodes[static_cast<std::size_t>(node)].addresses,
                                  *address) > 0;
    };
    return match_members(members, servers_.state().config().nodes, has_address);
}

void patroni::warn(const std::string& message, const std::string& detail, const std::string& hint)
{
    if (std::exchange(warning_, message) != message)
        runtime::log::write(config::message_level::warning, {},
                            {.message = message, .detail = detail, .hint = hint});
}

awaitable<std::string> patroni::switch_over(int node)
{
    const auto candidate = std::ranges::find(members_, node, &patroni_member::node);
    if (candidate == members_.end() || urls_.empty())
        co_return fmt::format("node {} is not a member of Patroni's cluster", node);
    const auto leader = std::ranges::find_if(members_, &patroni_member::is_leader);
    const auto observed = servers_.state().evidence();
    if (const auto* const other = other_writable_server(observed, node);
        other && leader == members_.end())
        co_return fmt::format("Patroni has no leader, and would not demote node {}; start Patroni "
                              "on that node, or stop its server",
                              other->id());
    boost::json::object body{{"candidate", candidate->name}};
    if (leader != members_.end()) body["leader"] = leader->name;
    http_request request{http::verb::post, leader == members_.end() ? "/failover" : "/switchover",
                         11};
    request.set(http::field::content_type, "application/json");
    if (!authorization_.empty()) request.set(http::field::authorization, authorization_);
    request.body() = boost::json::serialize(body);
    const auto got =
        co_await send_request(home_, answering_url_, tls_, request, patroni_switchover_timeout);
    co_return got.failure.empty() ? "" : "Patroni at " + got.failure;
}

}  // namespace pgtorii::ha
