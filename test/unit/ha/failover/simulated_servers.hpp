#pragma once

#include "ha/record/standby_names.hpp"
#include "ha/view/error.hpp"
#include "ha/view/observation.hpp"

#include <algorithm>
#include <string>
#include <vector>

/// A model of streaming replication for the simulation: WAL is a list of numbered records.
namespace pgtorii::ha::test {

struct wal_record {
    int number = 0;  ///< Unique among all servers.
    std::uint32_t timeline = 1;
    bool is_commit = false;
};

struct model_server {
    bool runs = true;
    bool is_frozen = false;
    bool is_full = false;  ///< It refuses connections with too_many_connections.
    bool is_cut = false;   ///< It receives no WAL.
    bool is_replay_blocked = false;
    bool in_recovery = true;
    bool is_promoting = false;
    bool has_standby_signal = false;  ///< A primary will restart as a standby.
    int sender = 0;                   ///< The node in its primary_conninfo.
    int start_count = 0;
    std::vector<wal_record> wal{{}};
    std::size_t replayed = 1;
    std::size_t fork = 0;
    std::uint32_t control_timeline = 1;
    /// The timeline on which pgtorii made this primary read-only, or 0.
    std::uint32_t fenced = 0;
    /// If not empty, the token with which pgtorii has disabled primary_conninfo.
    std::string seal{};
    std::optional<std::string> standby_names{};  ///< As synchronous_mode has set it.

    bool works() const { return runs && !is_frozen; }
    std::uint32_t timeline() const { return wal.back().timeline; }
    bool has(std::size_t wal_index, int number) const
    {
        return wal_index < wal.size() && wal[wal_index].number == number;
    }
    bool extends(const model_server& other) const
    {
        return has(other.wal.size() - 1, other.wal.back().number);
    }
};

struct model_cluster {
    std::vector<model_server> servers;
    std::string synchronous_names{};
    int synchronous_count = 0;
    std::vector<int> synchronous_nodes{};
    bool is_privileged = true;  ///< The monitoring user is a superuser.
    int record_count = 0;

    int size() const { return static_cast<int>(servers.size()); }
    model_server& operator[](int id) { return servers.at(static_cast<std::size_t>(id)); }
    static std::string name_of(int id) { return "db" + std::to_string(id); }
    static std::uint64_t lsn_of(std::size_t count) { return count == 0 ? 0 : 1001 + 100 * count; }

    bool streams(int id)
    {
        auto& self = *this;
        const auto& standby = self[id];
        return standby.in_recovery && standby.works() && !standby.is_cut && standby.seal.empty() &&
               standby.sender != id && self[standby.sender].works() &&
               self[standby.sender].extends(standby);
    }

    void append(int id, bool is_commit)
    {
        auto& server = (*this)[id];
        server.wal.push_back({++record_count, server.timeline(), is_commit});
        server.replayed = server.wal.size();
    }

    /// Receives and replays WAL, and finishes a promotion.
    void advance(int id)
    {
        auto& server = (*this)[id];
        if (streams(id)) server.wal = (*this)[server.sender].wal;
        if (!server.works() || !server.in_recovery || server.is_replay_blocked) return;
        server.replayed = server.wal.size();
        if (!std::exchange(server.is_promoting, false)) return;
        server.in_recovery = false;
        server.fork = server.wal.size();
        append(id, false);
        ++server.wal.back().timeline;
    }

    void start(int id)
    {
        auto& server = (*this)[id];
        if (std::exchange(server.runs, true)) return;
        ++server.start_count;
        if (std::exchange(server.has_standby_signal, false)) {
            server.in_recovery = true;
            server.control_timeline = server.timeline();
        }
        server.fork = 0;
        server.is_promoting = server.is_replay_blocked = false;
    }

    /// Recreates a standby from the primary, as pg_basebackup does.
    void rebuild(int id, int primary)
    {
        auto& self = *this;
        self[id] = {.sender = primary,
                    .start_count = self[id].start_count + 1,
                    .wal = self[primary].wal,
                    .replayed = self[primary].wal.size(),
                    .control_timeline = self[primary].timeline()};
    }

    bool is_confirmed(int primary, std::size_t wal_index)
    {
        auto needed = synchronous_count;
        auto members = synchronous_nodes;
        if (const auto& setting = (*this)[primary].standby_names) {
            const auto listed = parse_standby_names(*setting);
            needed = listed.count;
            members.clear();
            for (int id = 0; id < size(); ++id) {
                if (listed.matches(name_of(id))) members.push_back(id);
            }
        }
        return needed <= std::ranges::count_if(members, [&](int id) {
                   return streams(id) && (*this)[id].sender == primary &&
                          (*this)[id].wal.size() > wal_index;
               });
    }

    observation probe(int id)
    {
        const auto& server = (*this)[id];
        observation seen;
        seen.node = id;
        seen.failure = errc::check_late;
        if (!server.works()) return seen;
        seen.verdict = server.is_full ? verdict::refused : verdict::answered;
        if (server.is_full) seen.sqlstate = "53300";
        auto& facts = seen.facts;
        facts.in_recovery = server.in_recovery;
        facts.system_identifier = 1;
        facts.start_time = std::to_string(server.start_count);
        facts.lsn = lsn_of(server.replayed);
        facts.received_lsn = lsn_of(server.wal.size());
        facts.fork_lsn = lsn_of(server.fork);
        facts.synchronous_names = server.standby_names.value_or(synchronous_names);
        facts.may_alter_system = is_privileged;
        facts.fenced_timeline = server.fenced;
        facts.seal = server.seal;
        facts.is_receiving = streams(id);
        facts.is_timeline_minimum = server.in_recovery && !(is_privileged && streams(id));
        facts.timeline = facts.is_timeline_minimum ? server.control_timeline : server.timeline();
        if (is_privileged && streams(id)) {
            facts.sender_host = name_of(server.sender);
            facts.sender_port = 5432;
        }
        for (int other = 0; other < size(); ++other) {
            if (streams(other) && (*this)[other].sender == id)
                facts.receivers.push_back({name_of(other), is_privileged ? "streaming" : "", ""});
        }
        return seen;
    }
};

}  // namespace pgtorii::ha::test
