#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::core {

/// Returns true if two names may mean the same table. A name is "schema.table", "table" for any
/// schema, or "schema." for all of its tables.
bool may_be_same_table(std::string_view one, std::string_view other);

/// Records when the tables of one database were emptied, replaced or altered through this process.
/// A read on a standby takes no lock on the primary, so such DDL does not wait for it. Any thread.
class altered_tables {
public:
    /// The tables that one transaction alters, from the moment that it sends the statement.
    class change {
    public:
        change() = default;
        ~change() { finish(true); }
        change(const change&) = delete;
        change& operator=(const change&) = delete;

        /// `record` must outlive this object, and be the same until finish().
        void add(altered_tables& record, std::string_view table);
        bool contains(std::string_view table) const;
        void finish(bool may_have_committed)
        {
            if (!tables_.empty()) [[unlikely]]
                end(may_have_committed);
        }

    private:
        void end(bool may_have_committed);

        altered_tables* record_ = nullptr;
        std::vector<std::string> tables_;
    };

    /// Returns a number that grows whenever a change may have been committed.
    std::uint64_t version() const { return version_.load(std::memory_order_acquire); }
    bool has_open_change() const { return open_count_.load(std::memory_order_acquire) > 0; }
    /// Returns false if no table was altered after `version`, or is being altered. Takes no lock.
    bool has_any_since(std::uint64_t since) const
    {
        return has_open_change() || version() != since;
    }
    /// Returns true if the table was altered after the version `since`, or is being altered.
    bool has_since(std::string_view table, std::uint64_t since) const;

    /// Returns all such tables.
    std::vector<std::string> list_since(std::uint64_t since) const;

    /// Beyond this many names, the changes that are older than the last half of them are forgotten.
    static constexpr std::size_t name_count_max = 20'000;

private:
    struct entry {
        std::uint64_t version = 0;
        std::uint32_t open_count = 0;
    };
    using by_schema = std::map<std::string, entry, std::less<>>;

    void begin(std::string_view table);
    void end(std::string_view table, bool may_have_committed);

    std::atomic<std::uint64_t> version_{1};
    std::atomic<std::uint32_t> open_count_{0};
    mutable std::mutex mutex_;
    std::map<std::string, by_schema, std::less<>> entries_;  // by the name without its schema
    std::size_t entry_count_ = 0;
};

}  // namespace pgtorii::core
