#include "ha/discovery/sources_io.hpp"

#include "config/text/text.hpp"
#include "ha/client/login_io.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <netdb.h>
#include <utility>

namespace pgtorii::ha {
namespace {

constexpr std::chrono::seconds source_timeout{5};

}  // namespace

runtime::awaitable<discovery_answer> dns_source::ask(std::string hostname, int port)
{
    const auto fail = [&hostname](std::string_view why) {
        return discovery_answer{
            .failure = fmt::format("could not resolve host name \"{}\": {}", hostname, why)};
    };
    if (std::exchange(hostname_, hostname) != hostname || !lookup_)
        lookup_.emplace(home_, [hostname, port] { return ask_resolver(hostname, port); });
    co_await lookup_->wait(clock::now() + source_timeout);
    if (!lookup_->is_over()) co_return fail("timeout");
    const auto found = lookup_->take();
    lookup_.reset();
    if (!found) co_return fail("could not create a thread");
    if (const auto error = found->error()) {
        const bool is_errno = error.category() == boost::system::system_category();
        co_return fail(is_errno ? error.message() : ::gai_strerror(error.value()));
    }
    discovery_answer answer;
    for (const auto& each : **found) answer.servers.push_back({numeric_host(each), port});
    std::ranges::sort(answer.servers, {}, &listed_server::host);
    co_return answer;
}

runtime::awaitable<error_code> query_source::open(const node_config& server,
                                                  runtime::tls_context_ptr tls)
{
    const auto deadline = clock::now() + source_timeout;
    connection_ = std::make_shared<runtime::control_connection>(home_);
    client_.emplace(server.login);
    database_ = server.login.database;
    if (!resolver_ || !resolver_->is_of(server.hostname, server.port))
        resolver_.emplace(home_, server.hostname, server.port);
    const auto addresses = co_await resolver_->resolve(deadline);
    if (!addresses) co_return addresses.error();
    const login_target target{*addresses, server.hostname, server.port, tls,
                              server.connect_timeout};
    const auto failure = co_await connect_and_log_in(*connection_, *client_, target, deadline);
    if (failure || client_->failure()) co_return failure;
    // A blocked query would otherwise outlive its connection, and each attempt would add one.
    client_->query(fmt::format("SET statement_timeout = '{}s'", source_timeout.count() - 1));
    co_return co_await converse(*connection_, *client_);
}

runtime::awaitable<discovery_answer> query_source::ask(node_config server,
                                                       runtime::tls_context_ptr tls,
                                                       std::string sql, int default_port)
{
    error_code failure;
    is_asking_ = true;
    if (!connection_) failure = co_await open(server, tls);
    if (!failure && !client_->failure()) {
        connection_->set_deadline(clock::now() + source_timeout);
        client_->query(sql);
        failure = co_await converse(*connection_, *client_);
    }
    if (!failure) failure = client_->failure();
    const auto cause = connection_->is_late()        ? "timeout"
                       : !client_->refusal().empty() ? config::printable(client_->refusal())
                       : failure                     ? failure.message()
                                                     : "";
    connection_->set_deadline(clock::time_point::max());
    is_asking_ = false;
    if (std::exchange(must_leave_, false) || !cause.empty()) close();
    if (cause.empty()) co_return read_server_list(client_->reply(), default_port);
    co_return discovery_answer{
        .failure = fmt::format("the query failed on node {}: {}", server.id, cause)};
}

void query_source::leave(std::string_view database)
{
    if (database != database_) return;
    if (is_asking_)
        must_leave_ = true;
    else
        close();
}

void query_source::close()
{
    if (const auto kept = std::exchange(connection_, nullptr)) disconnect(*kept);
}

discovery_answer list_members(const patroni_answer& answer, const std::vector<node_config>& nodes)
{
    discovery_answer list{.failure = answer.failure};
    for (const auto& each : answer.members) {
        if (each.host.empty()) continue;  // it has not started its server yet
        const auto id = static_cast<std::size_t>(each.node);
        list.servers.insert(each.is_leader ? list.servers.begin() : list.servers.end(),
                            {.host = each.host,
                             .port = each.port,
                             .name = each.name,
                             .is_configured = id < nodes.size() && !nodes[id].is_discovered});
    }
    return list;
}

}  // namespace pgtorii::ha
