#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>

namespace pgtorii::core {

/// How often a table was written, and how many writes of it are under way, in one word. Any thread.
class table_version {
public:
    /// Between two equal states at which nobody writes nothing was written.
    using state = std::uint64_t;

    /// `ticket`: the causal board's of now. What was written before is not known.
    explicit table_version(std::uint64_t ticket) : ticket_(ticket) {}

    state now() const { return state_.load(); }
    static bool is_quiet(state at) { return (at & writers) == 0; }

    /// Before a server may commit.
    void begin_write() { state_.fetch_add(1); }
    /// When it has, or may have, and before anybody is told. `ticket`: the causal board's of now.
    void end_write(std::uint64_t ticket)
    {
        raise_ticket(ticket);
        state_.fetch_add(one_write - 1);
    }
    /// Ends a write that has changed no row.
    void cancel_write() { state_.fetch_sub(1); }
    /// Another pgtorii has written it: `word` stands for what memcached says of it.
    bool is_new_elsewhere(std::uint64_t word) { return elsewhere_.exchange(word) != word; }
    void note_written_elsewhere(std::uint64_t ticket) { raise_ticket(ticket); }
    /// That of the last write. Read after now(), it belongs to that state or to a later one.
    std::uint64_t ticket() const { return ticket_.load(); }

private:
    void raise_ticket(std::uint64_t ticket)
    {
        auto known = ticket_.load();
        while (known < ticket && !ticket_.compare_exchange_weak(known, ticket)) {
        }
    }

    static constexpr state one_write = state{1} << 32;
    static constexpr state writers = one_write - 1;

    std::atomic<state> state_{0};
    std::atomic<std::uint64_t> ticket_;
    std::atomic<std::uint64_t> elsewhere_{0};
};

/// The versions of all tables that anybody has read or written lately, and of whole databases,
/// which stand for what can't be known. Any thread.
///
/// Invariant: while somebody holds a version, it is the only one of its table.
class table_versions {
public:
    using pointer = std::shared_ptr<table_version>;

    /// `ticket_now`: asks the causal board.
    explicit table_versions(std::function<std::uint64_t()> ticket_now)
        : ticket_now_(std::move(ticket_now))
    {
    }

    /// `table`: "schema.name"; empty: the whole database.
    static std::string name_of(std::string_view database, std::string_view table)
    {
        std::string name;
        name.reserve(database.size() + table.size() + 1);
        return name.append(database).append(1, '\0').append(table);
    }
    pointer of(std::string_view database, std::string_view table);
    std::size_t count() const;

    /// More are forgotten as soon as nobody holds them.
    static constexpr std::size_t count_max = 64 * 1024;

private:
    static constexpr std::size_t part_count = 16;
    struct part {
        mutable std::mutex mutex;
        std::unordered_map<std::string, pointer> known;
        std::size_t sweep_at = count_max / part_count;
    };

    std::function<std::uint64_t()> ticket_now_;
    std::array<part, part_count> parts_;
};

}  // namespace pgtorii::core
