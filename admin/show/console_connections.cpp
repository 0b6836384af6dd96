// The console's SHOW CLIENTS, SERVERS and SOCKETS.

#include "admin/show/console_tables.hpp"

#include "config/parameters/database_names.hpp"

#include <fmt/chrono.h>
#include <fmt/format.h>

#include <algorithm>

namespace pgtorii::admin {

namespace {

std::string utc_text(core::wall_time when)
{
    if (when == core::wall_time{}) return {};
    return fmt::format("{:%Y-%m-%d %H:%M:%S} UTC",
                       fmt::gmtime(std::chrono::floor<std::chrono::seconds>(when)));
}

std::string_view replication_word(core::session_replication mode)
{
    switch (mode) {
    case core::session_replication::none: break;
    case core::session_replication::logical: return "logical";
    case core::session_replication::physical: return "physical";
    }
    return "none";
}

/// Collects the rows of clients and server connections, which have the same columns.
class connection_rows {
public:
    /// `omits_idle` leaves out those that are neither linked nor waiting.
    explicit connection_rows(const console_source& source, bool omits_idle = false)
        : source_(source),
          omits_idle_(omits_idle)
    {
    }

    connection_rows& add_clients()
    {
        for (const auto& each : source_.census.sessions) {
            const bool is_idle = each.links.empty() && each.turn_wait.count() == 0;
            if (source_.is_extended() && each.activity == core::session_activity::leaving) continue;
            if (!is_idle || !omits_idle_) add_client(each);
        }
        return *this;
    }

    connection_rows& add_servers()
    {
        for (const auto& each : source_.census.sessions) {
            for (const auto& link : each.links)
                add_server(each.user, each.pool_name(), each.is_defined, link, &each);
        }
        if (omits_idle_) return *this;
        for (const auto& each : source_.census.parked)
            add_server(each.user, each.database, each.is_defined, each.link, nullptr);
        return *this;
    }

    /// SHOW SOCKETS has the positions in PgBouncer's buffers, for which pgtorii has no equivalent.
    connection_rows& add_buffer_columns()
    {
        for (const auto* const name : {"+recv_pos", "+pkt_pos", "+pkt_remain", "+send_pos",
                                       "+send_remain", "+pkt_avail", "+send_avail"})
            result_.columns.emplace_back(name);
        for (auto& row : result_.rows) row.resize(result_.columns.size(), std::nullopt);
        return *this;
    }

    console_result take() { return std::move(result_); }

private:
    std::string_view state_of(const core::session_facts& client) const
    {
        if (client.turn_wait.count() > 0) return "waiting";
        if (!source_.is_extended()) return "active";
        if (client.activity == core::session_activity::logging_in) return "login";
        return client.links.empty() ? "idle" : "active";
    }

    void add_client(const core::session_facts& each)
    {
        const auto wait = each.turn_wait.count();
        const auto since = each.links.empty() ? each.began_at : each.links.front().leased_at;
        result_.rows.push_back({"C",
                                each.login_user,
                                each.login_database,
                                replication_word(each.replication),
                                state_of(each),
                                each.client_host,
                                each.client_port,
                                "",
                                source_.settings().port,
                                utc_text(each.began_at),
                                utc_text(since),
                                wait / 1'000'000,
                                wait % 1'000'000,
                                0,
                                each.pid,
                                "",
                                0,
                                "",
                                each.application_name,
                                std::nullopt,
                                each.pid});
    }

    /// The port is unknown if a reload has taken the host from the name's definition.
    std::optional<int> defined_port_of(const std::string& name, const std::string& host) const
    {
        const auto definition = config::definition_of(source_.settings(), name);
        if (!definition) return std::nullopt;
        const auto found = std::ranges::find(definition->hosts, host, &config::server_host::name);
        return found == definition->hosts.end() ? std::nullopt : std::optional{found->port};
    }

    void add_server(const std::string& user, const std::string& name, bool is_defined,
                    const core::link_facts& link, const core::session_facts* client)
    {
        auto host = link.host;
        std::optional<int> port;
        if (is_defined) {
            port = defined_port_of(name, host);
        } else {
            const auto& nodes = source_.proxy.cluster()->view()->nodes;
            if (link.node >= std::ssize(nodes)) return;  // a reload has removed the node
            host = nodes[static_cast<std::size_t>(link.node)].hostname;
            port = nodes[static_cast<std::size_t>(link.node)].port;
        }
        result_.rows.push_back({"S",
                                user,
                                name,
                                client ? replication_word(client->replication) : "none",
                                client ? "active" : "idle",
                                host,
                                port,
                                "",
                                0,
                                utc_text(link.connected_at),
                                utc_text(link.leased_at),
                                0,
                                0,
                                link.is_outdated,
                                "",
                                client ? std::to_string(client->pid) : "",
                                link.backend_pid,
                                "",
                                "",
                                std::nullopt,
                                std::nullopt});
    }

    const console_source& source_;
    bool omits_idle_;
    console_result result_{.columns = {"type",
                                       "user",
                                       "database",
                                       "*replication",
                                       "state",
                                       "addr",
                                       "+port",
                                       "local_addr",
                                       "+local_port",
                                       "connect_time",
                                       "request_time",
                                       "+wait",
                                       "+wait_us",
                                       "+close_needed",
                                       "ptr",
                                       "link",
                                       "+remote_pid",
                                       "tls",
                                       "application_name",
                                       "*+prepared_statements",
                                       "*+id"}};
};

}  // namespace

console_result show_clients(const console_source& source)
{
    return connection_rows{source}.add_clients().take();
}

console_result show_servers(const console_source& source)
{
    return connection_rows{source}.add_servers().take();
}

console_result show_sockets(const console_source& source)
{
    return connection_rows{source}.add_clients().add_servers().add_buffer_columns().take();
}

console_result show_active_sockets(const console_source& source)
{
    return connection_rows{source, true}.add_clients().add_servers().add_buffer_columns().take();
}

}  // namespace pgtorii::admin
