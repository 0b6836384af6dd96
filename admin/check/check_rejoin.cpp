#include "admin/check/check_rejoin.hpp"

#include "admin/check/check_findings.hpp"
#include "admin/cli/blocking.hpp"
#include "admin/cli/server_challenge.hpp"
#include "admin/pcp_client/pcp_client_password.hpp"
#include "config/auth/pcp_conf.hpp"
#include "config/text/secret_file.hpp"
#include "config/text/text.hpp"
#include "protocol/pcp_packet.hpp"

#include <algorithm>
#include <filesystem>
#include <string>

namespace pgtorii::admin::check {

std::vector<config::diagnostic> check_rejoin_credentials(const configuration& conf,
                                                         const cluster_facts& facts,
                                                         const std::string& pcp_file,
                                                         const runtime::tls_context_ptr& tls)
{
    constexpr std::size_t file_bytes_max = 1 << 20;
    constexpr std::size_t user_field = 3;
    std::vector<config::diagnostic> found;
    const auto& pcp_user = conf.values.pcp_rejoin_user;
    if (pcp_user.empty()) return found;
    const auto directory = std::filesystem::path{conf.file}.parent_path();
    const auto pcppass = config::read_secret_file(directory / rejoin_pcppass_name, file_bytes_max);
    if (const auto password =
            pcp_client::find_password(pcppass.bytes.view(), "", conf.values.pcp_port, pcp_user)) {
        const auto known = config::load_pcp_conf(pcp_file);
        if (std::ranges::count(known.users.hashes_of(pcp_user),
                               protocol::pcp_stored_hash(password->view())) == 0)
            found.push_back(
                finding(config::severity::error, directory / rejoin_pcppass_name,
                        "pgtorii rejoin cannot log in: pcp.conf does not have this password",
                        "Correct one of the two files, on every host."));
    }
    const auto pgpass = config::read_secret_file(directory / rejoin_pgpass_name, file_bytes_max);
    const auto fields = config::split_list(pgpass.bytes.view(), ':');
    if (fields.size() <= user_field) return found;
    for (const auto& each : facts.servers) {
        auto node = conf.node(each.node);
        const std::string user{fields[user_field]};
        const auto password = pcp_client::find_password(pgpass.bytes.view(), node.hostname,
                                                        node.port, user, node.login.database);
        if (!password || each.role_check.observed.verdict != ha::verdict::answered) continue;
        node.health_login = {.user = user,
                             .database = node.login.database,
                             .password = std::string{password->view()}};
        const auto observed = run_blocking<ha::observation>([&](runtime::executor executor) {
            return probe_once(executor, node, ha::look_for::life, tls);
        });
        if (observed.verdict == ha::verdict::answered) continue;
        found.push_back(finding(config::severity::error, place_of(node),
                                "pgtorii rejoin cannot log in: " + cause_of(observed),
                                "Correct rejoin.pgpass, the role, or this node's pg_hba.conf."));
    }
    return found;
}

}  // namespace pgtorii::admin::check
