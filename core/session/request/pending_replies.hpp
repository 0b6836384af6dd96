#pragma once

#include "core/base/always_assert.hpp"
#include "core/prepared/prepared_statements.hpp"
#include "protocol/message.hpp"
#include "protocol/pg_error.hpp"
#include "protocol/reply_ledger.hpp"

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace pgtorii::core {

/// Stores a value for each message that a server has yet to answer, under the message's tag in the
/// connection's queue of expected replies. Replies arrive in order, so even an endless request
/// needs memory only for its unanswered messages.
template <class Value>
class pending_messages {
public:
    /// Returns the tag of the new entry, which is never zero.
    std::uint32_t add(Value value)
    {
        entries_.push_back(std::move(value));
        return tag_at(entries_.size() - 1);
    }

    /// Returns null if the tag is unknown or already answered. The pointer is valid until the next
    /// add().
    Value* find(std::uint32_t tag)
    {
        const auto index = index_of(tag);
        return index < entries_.size() ? &entries_[index] : nullptr;
    }

    /// Removes the entry with this tag and all earlier ones. Calls `visit` with that entry first,
    /// if it exists.
    template <class Visit>
    void answered(std::uint32_t tag, Visit visit)
    {
        const auto index = index_of(tag);
        if (index >= entries_.size()) return;
        visit(std::as_const(entries_[index]));
        if (index + 1 == entries_.size()) {
            first_ = static_cast<std::uint32_t>((first_ + entries_.size()) % tag_max);
            entries_.clear();
            begin_ = 0;
            return;
        }
        for (; begin_ <= index; ++begin_) entries_[begin_] = Value{};
        if (begin_ >= move_count_min && begin_ > entries_.size() / 2) erase_front(begin_);
    }

    void answered(std::uint32_t tag)
    {
        answered(tag, [](const Value&) {});
    }

    /// Calls `visit` with each unanswered entry, the oldest first.
    template <class Visit>
    void for_each(Visit visit) const
    {
        for (std::size_t index = begin_; index < entries_.size(); ++index) visit(entries_[index]);
    }

    std::size_t size() const { return entries_.size() - begin_; }
    std::size_t capacity() const { return entries_.capacity(); }

    /// Drops all entries when no more replies will arrive.
    void clear()
    {
        if (entries_.capacity() == 0) return;
        entries_.clear();
        begin_ = 0;
        first_ = 0;
    }

private:
    /// Tags wrap around after this value. It is far above the number of unanswered messages.
    static constexpr std::uint32_t tag_max = 0x7fff'ffff;
    static constexpr std::size_t move_count_min = 1024;

    std::uint32_t tag_at(std::size_t index) const
    {
        return static_cast<std::uint32_t>((first_ + index) % tag_max) + 1;
    }
    /// Returns an index past the end if no entry has this tag.
    std::size_t index_of(std::uint32_t tag) const
    {
        if (tag == 0 || tag > tag_max) return entries_.size();
        const std::size_t before = tag - 1;
        const auto index = before >= first_ ? before - first_ : before + tag_max - first_;
        return index < begin_ ? entries_.size() : index;
    }
    void erase_front(std::size_t count)
    {
        entries_.erase(entries_.begin(), entries_.begin() + static_cast<std::ptrdiff_t>(count));
        first_ = static_cast<std::uint32_t>((first_ + count) % tag_max);
        begin_ = 0;
    }

    std::vector<Value> entries_;
    std::size_t begin_ = 0;    // the index of the first unanswered entry
    std::uint32_t first_ = 0;  // entries erased from the front since the last clear()
};

/// Keeps the statement of each unanswered Parse, Bind, Describe, Execute and Close.
class pending_statements {
public:
    using kind = protocol::expected_kind;

    /// Returns the tag under which the reply is to be expected. The statement may be null.
    std::uint32_t add(kind message, prepared_ptr statement)
    {
        return list_of(message).add(std::move(statement));
    }
    /// Returns the statement that a reply is about, or null unless it answers such a `message`.
    prepared_ptr find(const protocol::step& reply, kind message)
    {
        const auto* const found =
            reply.kind == message ? list_of(message).find(reply.tag) : nullptr;
        return found ? *found : nullptr;
    }
    /// Removes the entry of an answered message, and first passes it to `visit` if there is one.
    template <class Visit>
    void answered(const protocol::step& reply, Visit visit)
    {
        list_of(reply.kind).answered(reply.tag, visit);
    }

    const pending_messages<prepared_ptr>& parses() const { return lists_.front(); }
    void forget_parses() { lists_.front().clear(); }
    void clear()
    {
        for (auto& each : lists_) each.clear();
    }
    /// Also frees the lists that have room for more than `count_max` entries.
    void shrink(std::size_t count_max)
    {
        for (auto& each : lists_) {
            if (each.capacity() > count_max) each = {};
        }
        clear();
    }

private:
    pending_messages<prepared_ptr>& list_of(kind message)
    {
        always_assert(message >= kind::parse && message <= kind::close);
        return lists_[static_cast<std::size_t>(message) - static_cast<std::size_t>(kind::parse)];
    }

    std::array<pending_messages<prepared_ptr>, 6> lists_;
};

/// Returns the first column of the body of a DataRow, or nullopt if that is NULL or incomplete.
inline std::optional<std::string_view> first_column(std::string_view row)
{
    constexpr std::size_t value_at = 6;
    if (row.size() < value_at) return std::nullopt;
    const auto length = protocol::read_uint32(std::as_bytes(std::span{row}).data() + 2);
    if (length > row.size() - value_at) return std::nullopt;  // NULL has all bits set
    return row.substr(value_at, length);
}

/// The replies to internal messages that were awaited together. True if all have succeeded.
struct query_result {
    bool has_succeeded = true;
    bool was_wait_canceled = false;  ///< See commit_wait.
    std::uint64_t shape = 0;         ///< The result type that a Describe has returned.
    std::vector<std::string> rows;   ///< The body of each DataRow.

    explicit operator bool() const { return has_succeeded; }
    /// Returns the last value in the first column, or an empty string.
    std::string value() const
    {
        for (auto row = rows.rbegin(); row != rows.rend(); ++row) {
            if (const auto column = first_column(*row)) return std::string{*column};
        }
        return {};
    }
};

/// Receives the replies to pgtorii's own messages. Unless a query awaits them, only an error is
/// kept.
class internal_replies {
public:
    /// Collects the following replies, until take_result().
    void begin_result()
    {
        result_.emplace();
        last_error_.reset();
    }
    /// Returns null if no query awaits its result.
    query_result* result() { return result_ ? &*result_ : nullptr; }
    query_result take_result() { return *std::exchange(result_, std::nullopt); }

    void fail(protocol::pg_error error)
    {
        if (result_) result_->has_succeeded = false;
        last_error_ = std::make_unique<protocol::pg_error>(std::move(error));
    }
    /// Returns true if the query that awaits its result has failed.
    bool has_failed() const { return result_ && last_error_; }
    /// Returns the last error since begin_result() or take_error(), or null.
    const protocol::pg_error* last_error() const { return last_error_.get(); }
    std::unique_ptr<protocol::pg_error> take_error() { return std::move(last_error_); }
    std::string error_message() const { return last_error_ ? last_error_->message : ""; }

    /// Records the statement that has caused the last error, if it was to replay a setting.
    void note_refused_setting(std::string sql) { refused_setting_ = std::move(sql); }
    const std::string& refused_setting() const { return refused_setting_; }
    void forget_error()
    {
        last_error_.reset();
        refused_setting_.clear();
    }

    /// Keeps the value of a query that has run on the primary before it is needed.
    void prefetch(std::string sql, std::string value)
    {
        prefetched_.emplace(std::move(sql), std::move(value));
    }
    bool has_prefetched() const { return !prefetched_.empty(); }
    std::optional<std::string> take_prefetched(std::string_view sql)
    {
        const auto found = prefetched_.find(sql);
        if (found == prefetched_.end()) return std::nullopt;
        return std::move(prefetched_.extract(found).mapped());
    }
    void forget_prefetched()
    {
        if (has_prefetched()) prefetched_.clear();
    }

    /// True while a connection is read for pgtorii alone. Never true during a wait.
    bool is_reading() const { return is_reading_; }
    void set_reading(bool is_reading) { is_reading_ = is_reading; }
    /// True if the client receives each ParameterStatus nevertheless.
    bool reports_parameters() const { return reports_parameters_; }
    void report_parameters(bool reports) { reports_parameters_ = reports; }

private:
    std::optional<query_result> result_;
    std::unique_ptr<protocol::pg_error> last_error_;
    std::string refused_setting_;
    std::map<std::string, std::string, std::less<>> prefetched_;
    bool is_reading_ = false;
    bool reports_parameters_ = false;
};

}  // namespace pgtorii::core
