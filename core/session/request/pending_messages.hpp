#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

#include "core/base/always_assert.hpp"
#include "core/prepared/prepared_statements.hpp"
#include "protocol/reply_ledger.hpp"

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

}  // namespace pgtorii::core
