#pragma once

#include "ha/record/standby_names.hpp"
#include "ha/view/error.hpp"
#include "ha/view/observation.hpp"

#include <algorithm>
#include <array>
#include <bitset>
#include <functional>
#include <string>

/// A model of synchronous replication among three servers. Each process has its own copy of the
/// configuration, as in PostgreSQL. Replay is immediate, and there is no archive.
namespace pgtorii::ha::test::search {

inline constexpr std::array node_ids{0, 1, 2};
using node_set = std::bitset<node_ids.size()>;

inline std::string name_of(int id)
{
    return {'d', 'b', static_cast<char>('0' + id)};
}

inline std::uint64_t lsn_of(std::size_t record_count)
{
    return 100 * record_count;
}

/// A value of synchronous_standby_names.
struct quorum {
    std::string text{};
    int count = 0;
    node_set members{};

    static quorum parse(const std::string& text)
    {
        const auto listed = parse_standby_names(text);
        quorum result{.text = text, .count = listed.count};
        for (const int id : node_ids) result.members[id] = listed.matches(name_of(id));
        return result;
    }
};

struct configuration {
    quorum standbys{};
    int sender = 0;
    /// If not empty, the token with which pgtorii has disabled primary_conninfo.
    std::string seal{};
};

struct server {
    bool runs = true;
    bool in_recovery = true;
    bool is_reachable = true;  ///< From the current watchdog leader.
    int start_count = 0;
    /// A letter for each record names the server that wrote it. Commits are in upper case.
    std::string wal = "a";
    std::uint32_t timeline = 1;
    std::size_t fork = 0;
    configuration file{};
    configuration loaded{};
    bool commits_wait = false;     ///< The checkpointer has enabled synchronous commits.
    std::size_t released = 0;      ///< Commits up to here need no further confirmation.
    std::size_t acknowledged = 0;  ///< The end of the last commit that this server acknowledged.
    int upstream = -1;             ///< The server that its WAL receiver is connected to.
    int receiver_pid = 0;
    quorum sender_copy{};  ///< synchronous_standby_names in its WAL sender on `upstream`.
    int names_lock = 0;    ///< The session that holds the advisory lock for that setting.
    int conninfo_lock = 0;

    bool is_writable() const { return runs && !in_recovery; }
    bool has_commits_of(const server& other) const
    {
        return wal.starts_with(std::string_view{other.wal}.substr(0, other.acknowledged));
    }
};

struct server_group {
    std::array<server, node_ids.size()> servers{server{.in_recovery = false}, server{}, server{}};
    /// The broken network links between two servers, indexed by the third. Neither end notices the
    /// cut.
    node_set cut_links{};

    server& operator[](int id) { return servers.at(id); }
    const server& operator[](int id) const { return servers.at(id); }
    bool is_cut(int one, int other) const { return cut_links[3 - one - other]; }

    void crash(int id)
    {
        auto& at = servers[id];
        at.runs = false;
        at.upstream = -1;
        at.names_lock = at.conninfo_lock = 0;
        at.fork = at.released = 0;
        for (auto& each : servers) {
            if (each.upstream == id) each.upstream = -1;
        }
    }

    void start(int id)
    {
        auto& at = servers[id];
        at.runs = true;
        ++at.start_count;
        at.loaded = at.file;
        at.commits_wait = at.loaded.standbys.count > 0;
    }

    void promote(int id)
    {
        auto& at = servers[id];
        if (!at.in_recovery) return;
        at.in_recovery = false;
        at.upstream = -1;
        at.fork = at.wal.size();
        ++at.timeline;
        write_record(id);
    }

    std::uint64_t write_record(int id)
    {
        servers[id].wal += static_cast<char>('a' + id);
        return lsn_of(servers[id].wal.size());
    }

    /// Connects each standby that can reach its upstream server, even if its WAL has diverged.
    void connect_standbys()
    {
        for (const int id : node_ids) {
            auto& at = servers[id];
            const int to = at.loaded.sender;
            if (!at.runs || !at.in_recovery || at.upstream >= 0 || !at.loaded.seal.empty() ||
                !servers[to].runs || is_cut(id, to) || servers[to].timeline < at.timeline)
                continue;
            at.upstream = to;
            ++at.receiver_pid;
            at.sender_copy = servers[to].loaded.standbys;
        }
    }

    void receive(int id)
    {
        auto& at = servers[id];
        if (at.upstream < 0 || is_cut(id, at.upstream)) return;
        const auto& sender = servers[at.upstream];
        if (!sender.wal.starts_with(at.wal)) return;
        at.wal = sender.wal;
        at.timeline = sender.timeline;
    }

    /// Lets one process notice a reload. Returns false if all have done so.
    bool reload_one_process()
    {
        for (auto& at : servers) {
            if (at.commits_wait != (at.loaded.standbys.count > 0)) {
                at.commits_wait = !at.commits_wait;
                return true;
            }
            if (at.upstream < 0) continue;
            if (at.upstream != at.loaded.sender || !at.loaded.seal.empty()) {
                at.upstream = -1;
                return true;
            }
            if (at.sender_copy.text != servers[at.upstream].loaded.standbys.text) {
                at.sender_copy = servers[at.upstream].loaded.standbys;
                return true;
            }
        }
        return false;
    }

    /// Sends the commit to no more standbys than it needs, and to those in `avoided` last.
    void commit(int primary, node_set avoided)
    {
        auto& at = servers[primary];
        const auto letter = static_cast<char>('A' + primary);
        at.wal += letter;
        release_commits(primary);
        for (const bool is_avoided : {false, true}) {
            for (const int id : {2, 1, 0}) {
                if (at.released >= at.wal.size() || avoided[id] != is_avoided ||
                    !confirms(id, primary))
                    continue;
                receive(id);
                release_commits(primary);
            }
        }
        at.acknowledged = std::max(
            at.acknowledged, std::string_view{at.wal}.substr(0, at.released).rfind(letter) + 1);
    }

    bool confirms(int id, int primary) const
    {
        return servers[id].upstream == primary && servers[id].sender_copy.members[id];
    }

    /// Each WAL sender applies the quorum size that it has loaded to the standbys' LSNs, whatever
    /// their timelines.
    void release_commits(int primary)
    {
        auto& at = servers[primary];
        if (!at.commits_wait) at.released = std::max(at.released, at.wal.size());
        std::array<std::size_t, node_ids.size()> positions{};
        for (const int id : node_ids) {
            if (confirms(id, primary)) positions[id] = servers[id].wal.size();
        }
        std::ranges::sort(positions, std::greater<>{});
        for (const int id : node_ids) {
            if (confirms(id, primary))
                at.released = std::max(at.released, positions[servers[id].sender_copy.count - 1]);
        }
    }

    observation probe(int id, clock::time_point now, bool ignores_cut = false) const
    {
        const auto& at = servers[id];
        observation seen;
        seen.node = id;
        seen.begun = now;
        seen.failure = errc::check_late;
        if (!at.runs || !(at.is_reachable || ignores_cut)) return seen;
        seen.verdict = verdict::answered;
        auto& facts = seen.facts;
        facts.in_recovery = at.in_recovery;
        facts.system_identifier = 1;
        facts.start_time = std::to_string(at.start_count);
        facts.lsn = facts.received_lsn = lsn_of(at.wal.size());
        facts.fork_lsn = lsn_of(at.fork);
        facts.synchronous_names = at.loaded.standbys.text;
        facts.may_alter_system = true;
        facts.seal = at.loaded.seal;
        facts.is_receiving = at.upstream >= 0;
        facts.is_timeline_minimum = at.in_recovery && !facts.is_receiving;
        facts.timeline = facts.is_timeline_minimum ? 1 : at.timeline;
        if (facts.is_receiving) {
            facts.receiver_pid = at.receiver_pid;
            facts.sender_host = name_of(at.upstream);
            facts.sender_port = 5432;
        }
        for (const int other : node_ids) {
            if (servers[other].upstream == id)
                facts.receivers.push_back({name_of(other), "streaming", ""});
        }
        return seen;
    }
};

}  // namespace pgtorii::ha::test::search
