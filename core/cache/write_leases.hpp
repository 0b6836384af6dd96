#pragma once

#include "core/cache/memcached_replies.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace pgtorii::core {

/// The writes that a server may commit, as the pgtorii of one memcached tell each other. Pure: it
/// makes commands and reads answers.
///
/// Each process is a *member* of the generation and has a *lease*: an item that names the tables
/// which it is writing, and that expires unless it is renewed. Each table has a count that never
/// expires. A member adds `member_share` to it while it writes the table. A pgtorii of a release
/// without leases adds 1, and takes any count but zero for a write.
///
/// Invariants:
/// - A process takes from a count only what it has added, so a dead writer ends no other's write.
/// - A share is in a count only while its member is listed and its lease names the table, or after
///   that lease has expired.
class write_leases {
public:
    /// `own_name`: `name_bytes` hexadecimal digits that no other process has.
    explicit write_leases(std::string own_name) : own_name_(std::move(own_name)) {}

    static constexpr std::size_t name_bytes = 16;
    static constexpr std::chrono::seconds lease_life{8};
    static constexpr std::uint64_t member_share = std::uint64_t{1} << 32;
    /// A lease for more tables names none, and stands for all that have a share in their count.
    static constexpr std::size_t named_count_max = 32;
    static constexpr std::size_t member_count_max = 256;

    /// A write of these tables (short names) begins. `write`: a text that no other write has.
    void begin(const std::string& write, std::vector<std::string> tables);
    /// Does nothing for a write that has not begun.
    void end(const std::string& write);
    /// Returns the commands that renew the lease and bring the counts up to date. They must reach
    /// memcached, or else this generation must not be used again.
    std::string tell(const std::string& generation);
    /// Takes an answer to a `get` of items() that was sent behind tell(): if memcached has lost
    /// the list of members, the next tell() enters this one again.
    void check_listing(const std::string& generation, const memcached_answer::values& found);

    /// Returns the names for a `get` of the list of members and of their leases, each behind a
    /// blank. They belong behind the counts and before the versions.
    std::string items(const std::string& generation) const;
    /// Takes the list of members from an answer. items() follows it from the next
    /// follow_members() on.
    void note_members(const std::string& generation, const memcached_answer::values& found);
    /// Must not be called between items() and judge() of its answer.
    void follow_members();

    struct verdict {
        bool is_written = false;
        /// The members without a lease, if one of them may have written the table. Its write may
        /// have been committed without a new version.
        std::string lapsed{};
    };
    /// `found`: the answer to a `get` of the table's count and items().
    verdict judge(const std::string& generation, const std::string& table,
                  const memcached_answer::values& found) const;

private:
    std::string lease_text() const;

    std::string own_name_;
    std::map<std::string, std::vector<std::string>> writes_;
    std::map<std::string, std::size_t> write_counts_;  // by table; never zero
    std::string told_generation_;
    bool is_listed_ = false;         // in that generation
    std::set<std::string> counted_;  // tables with a share of ours in that generation
    std::string members_;            // their names, one behind the other, as items() asks for them
    std::string newest_members_;
};

}  // namespace pgtorii::core
