#pragma once

#include "ha/view/evidence.hpp"

#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

/// Patroni's REST API without I/O. Source: Patroni's manual, "Patroni REST API".
namespace pgtorii::ha {

struct patroni_url {
    bool uses_tls = false;
    std::string host{};
    int port = 8008;
};

/// Parses [http[s]://]host[:port][/]. Returns nullopt for anything else.
std::optional<patroni_url> parse_patroni_url(std::string_view text);

struct patroni_member {
    std::string name;
    std::string host;
    int port = 0;
    bool is_leader = false;
    bool has_no_load_balance = false;
    int node = -1;               ///< The ID of the matching backend, or -1.
    std::uint32_t timeline = 0;  ///< Zero if it is not reported.
};

/// Parses the answer to GET /cluster. Returns nullopt if it is malformed or lists no member.
std::optional<std::vector<patroni_member>> parse_patroni_cluster(std::string_view body);

/// A member's answer to GET /patroni.
struct patroni_status {
    std::uint64_t system_identifier = 0;  ///< Zero if it is not reported.
    bool is_leader = false;
    std::optional<std::uint64_t> store_time{};  ///< When it last reached the store.
};

patroni_status parse_patroni_status(std::string_view body);

struct patroni_answer {
    std::vector<patroni_member> members{};
    std::string failure{};  ///< Empty on success.
    std::string url{};
    std::uint64_t system_identifier = 0;  ///< Zero if it was not requested.
    bool is_unanswered = false;  ///< Patroni has received the request, but not answered in time.
};

/// The cluster whose members have been discovered so far.
struct known_cluster {
    std::uint64_t system_identifier = 0;  ///< Zero if none is known.
    bool responds = false;                ///< At least one of its servers responds.
};

/// Chooses among the answers of all patroni_urls, of which some may lead to another cluster.
/// Returns that of our cluster with the newest timeline, or a failure.
///
/// If none is known, our cluster is the only one that answers, or that of most URLs. Another
/// replaces it only if all URLs agree and no old server responds, as after a major upgrade.
patroni_answer choose_answer(const std::vector<patroni_answer>& answers, known_cluster known);

/// Lists the system identifier at each URL if they differ. Otherwise returns an empty text.
std::string describe_different_clusters(const std::vector<patroni_answer>& answers);

/// Whether a backend's host name resolves to the member's address.
using address_test = std::function<bool(int node, const patroni_member& member)>;

/// Sets patroni_member::node: by host and port, by address, or by backend_application_name.
manager_report match_members(std::vector<patroni_member>& members,
                             const std::vector<node_config>& nodes,
                             const address_test& has_address);

/// Keeps the noloadbalance tag of `tagged` nodes that are no longer members. A member leaves the
/// list when its Patroni stops, although its server may keep running.
void keep_tags(manager_report& report, const std::vector<patroni_member>& members,
               const std::vector<int>& tagged);

/// Returns a server other than `candidate` that may be taking writes; null if there is none.
/// Without a leader, Patroni would promote the candidate without demoting that server.
const server_evidence* other_writable_server(const cluster_evidence& observed, int candidate);

}  // namespace pgtorii::ha
