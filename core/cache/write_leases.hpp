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

/// Lets the pgtorii processes that share a memcached announce the writes that a server may commit.
/// No I/O: this class builds commands and interprets responses.
///
/// Each process is on the *process list* of the cache generation, and has a *lease*: an item that
/// lists the tables being written, and that expires unless it is renewed. Each table has a writer
/// count that never expires. A process adds `process_share` to the count while it writes the table.
/// An older release without leases adds 1, and treats any nonzero count as a write.
///
/// Invariants:
/// - A process subtracts only what it has added, so a dead process cannot end the write of another.
/// - A share is in a count only while its process is listed and its lease names the table, or after
///   that lease has expired.
class write_leases {
public:
    /// `own_name` is unique to this process, and has `name_bytes` hexadecimal digits.
    explicit write_leases(std::string own_name) : own_name_(std::move(own_name)) {}

    static constexpr std::size_t name_bytes = 16;
    static constexpr std::chrono::seconds lease_life{8};
    static constexpr std::uint64_t process_share = std::uint64_t{1} << 32;
    /// With more tables than this, a lease has a wildcard instead of their names.
    static constexpr std::size_t lease_table_count_max = 32;
    static constexpr std::size_t process_count_max = 256;

    /// Begins a write to `tables`, which are hashed names. `write` is a unique ID.
    void begin(const std::string& write, std::vector<std::string> tables);
    /// Does nothing for a write that has not begun.
    void end(const std::string& write);
    /// Returns the commands that renew this process's lease (its list of tables being written) and
    /// update the tables' writer counts. They must reach memcached, or else this cache generation
    /// must not be used again.
    std::string renew(const std::string& generation);
    /// Checks the response to a `get` of items() that followed renew(). If memcached has lost the
    /// process list, the next renew() adds this process again.
    void check_listing(const std::string& generation, const memcached_response::values& found);

    /// Returns the item names of the process list and of the leases, each preceded by a space. A
    /// `get` must have them after the writer counts and before the versions.
    std::string items(const std::string& generation) const;
    /// Reads the process list from a response. It takes effect at the next adopt_process_list().
    void note_process_list(const std::string& generation, const memcached_response::values& found);
    /// Switches to the newest process list. Must not be called between items() and the judge() call
    /// for that response.
    void adopt_process_list();

    struct write_status {
        bool is_written = false;  ///< A write to the table may be in progress.
        /// The processes whose lease has expired, if one of them may have written the table. Such a
        /// write may have committed without a new version.
        std::string expired_processes{};
    };
    /// Determines whether a table is being written. `found` is the response to a `get` of the
    /// table's count and items().
    write_status judge(const std::string& generation, const std::string& table,
                       const memcached_response::values& found) const;

private:
    std::string lease_text() const;

    std::string own_name_;
    std::map<std::string, std::vector<std::string>> writes_;  // tables, by write ID
    std::map<std::string, std::size_t> write_counts_;         // by table; never zero
    std::string announced_generation_;
    bool is_listed_ = false;         // this process is in the process list of that generation
    std::set<std::string> counted_;  // tables whose writer count includes this process
    std::string process_list_;  // the concatenated names of the processes whose leases are fetched
    std::string newest_process_list_;
};

}  // namespace pgtorii::core
