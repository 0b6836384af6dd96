#pragma once

#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

namespace pgtorii::core {

/// What the session keeps of the messages that a server has yet to answer, by the number that
/// stands for each in the link's ledger. Answers come in order, so a client that sends without end
/// and never ends its unit costs no more memory than what is under way.
template <class Note>
class sent_notes {
public:
    /// Returns the number of the new note: never zero.
    std::uint32_t add(Note note)
    {
        notes_.push_back(std::move(note));
        return number_of(notes_.size() - 1);
    }

    /// Returns null for a number that is answered, or was never given. Valid until the next add().
    Note* find(std::uint32_t number)
    {
        const auto index = index_of(number);
        return index < notes_.size() ? &notes_[index] : nullptr;
    }

    /// The message of this number, and with it all before, has its answer. `visit` gets its note,
    /// unless that was answered before, or there never was one.
    template <class Visit>
    void answered(std::uint32_t number, Visit visit)
    {
        const auto index = index_of(number);
        if (index >= notes_.size()) return;
        visit(std::as_const(notes_[index]));
        if (index + 1 == notes_.size()) {
            first_ = static_cast<std::uint32_t>((first_ + notes_.size()) % number_max);
            notes_.clear();
            begin_ = 0;
            return;
        }
        for (; begin_ <= index; ++begin_) notes_[begin_] = Note{};
        if (begin_ >= move_count_min && begin_ > notes_.size() / 2) forget_first(begin_);
    }

    void answered(std::uint32_t number)
    {
        answered(number, [](const Note&) {});
    }

    /// Calls `visit` with each note that has no answer, the oldest first.
    template <class Visit>
    void for_each(Visit visit) const
    {
        for (std::size_t index = begin_; index < notes_.size(); ++index) visit(notes_[index]);
    }

    std::size_t size() const { return notes_.size() - begin_; }
    std::size_t capacity() const { return notes_.capacity(); }

    /// No answer will come any more.
    void clear()
    {
        if (notes_.capacity() == 0) return;
        notes_.clear();
        begin_ = 0;
        first_ = 0;
    }

private:
    /// Numbers start again behind this one. Far more than a ledger holds, and below the tags of the
    /// session's own messages.
    static constexpr std::uint32_t number_max = 0x7fff'ffff;
    static constexpr std::size_t move_count_min = 1024;

    std::uint32_t number_of(std::size_t index) const
    {
        return static_cast<std::uint32_t>((first_ + index) % number_max) + 1;
    }
    /// Returns a number beyond all notes for one that stands for none.
    std::size_t index_of(std::uint32_t number) const
    {
        if (number == 0 || number > number_max) return notes_.size();
        const std::size_t before = number - 1;
        const auto index = before >= first_ ? before - first_ : before + number_max - first_;
        return index < begin_ ? notes_.size() : index;
    }
    void forget_first(std::size_t count)
    {
        notes_.erase(notes_.begin(), notes_.begin() + static_cast<std::ptrdiff_t>(count));
        first_ = static_cast<std::uint32_t>((first_ + count) % number_max);
        begin_ = 0;
    }

    std::vector<Note> notes_;
    std::size_t begin_ = 0;    // before it all are answered
    std::uint32_t first_ = 0;  // of notes_, counted since the last clear()
};

}  // namespace pgtorii::core
