#include "core/prepared/portals.hpp"

#include <algorithm>
#include <span>
#include <unordered_set>
#include <utility>

namespace pgtorii::core {

namespace {

/// The undo journal of Bind and Close messages is compacted only if at least this many entries are
/// answered.
constexpr std::size_t compaction_threshold = 1024;

}  // namespace

const portal* portals::find_entry(std::string_view name) const
{
    if (name.empty()) return &unnamed_;
    if (named_.empty()) return nullptr;
    const auto found = named_.find(std::string{name});
    return found == named_.end() ? nullptr : &found->second;
}

const portal* portals::find(std::string_view name) const
{
    const auto* const known = find_entry(name);
    return known && known->is_open ? known : nullptr;
}

std::vector<prepared_ptr> portals::statements_on_other_nodes(int main) const
{
    std::vector<prepared_ptr> found;
    const auto add_if_away = [&](const portal& each) {
        const bool is_away = each.node != main && each.node >= 0;
        if (each.is_open && is_away) found.push_back(each.statement);
    };
    add_if_away(unnamed_);
    for (const auto& each : named_) add_if_away(each.second);
    return found;
}

bool portals::has_named_on(int node) const
{
    return std::ranges::any_of(named_,
                               [node](const auto& each) { return each.second.node == node; });
}

std::size_t portals::named_command_count() const
{
    return static_cast<std::size_t>(std::ranges::count_if(
        named_, [](const auto& each) { return each.second.node == portal::local; }));
}

bool portals::has_open_named() const
{
    return std::ranges::any_of(named_, [](const auto& each) { return each.second.is_open; });
}

prepared_ptr portals::lost_statement(std::string_view name) const
{
    const auto* const known = find_entry(name);
    return known && known->node == portal::lost ? known->statement : nullptr;
}

std::vector<prepared_ptr> portals::lost_statements(bool includes_unnamed) const
{
    std::vector<prepared_ptr> found;
    const auto add_if_lost = [&](std::string_view name, const portal& each) {
        if (each.node == portal::lost && (includes_unnamed || !name.empty()))
            found.push_back(each.statement);
    };
    add_if_lost({}, unnamed_);
    for (const auto& [name, each] : named_) add_if_lost(name, each);
    for (const auto& each : journal_) add_if_lost(each.name, each.previous);
    return found;
}

void portals::open(std::string_view name, prepared_ptr statement)
{
    auto& opened = name.empty() ? unnamed_ : named_[std::string{name}];
    opened = {.statement = std::move(statement), .node = portal::unplaced, .is_open = true};
    unplaced_.emplace_back(name);
}

void portals::open_cached(prepared_ptr statement, std::string_view arguments, int node)
{
    unnamed_ = {.statement = std::move(statement),
                .node = node,
                .is_open = true,
                .cached_arguments = std::make_shared<const std::string>(arguments)};
}

void portals::open_command(std::string_view name, prepared_ptr statement,
                           std::shared_ptr<command_portal> command)
{
    auto& opened = name.empty() ? unnamed_ : named_[std::string{name}];
    opened = {.statement = std::move(statement),
              .node = portal::local,
              .is_open = true,
              .command = std::move(command)};
}

void portals::close(std::string_view name)
{
    if (name.empty()) {
        unnamed_ = {};
    } else if (!named_.empty()) {
        named_.erase(std::string{name});
    }
}

void portals::close_all()
{
    unnamed_ = {};
    if (!named_.empty()) named_ = {};
}

void portals::place(int node)
{
    const auto put = [node](portal& each) {
        if (each.is_open && each.node == portal::unplaced) each.node = node;
    };
    for (const auto& name : unplaced_) {
        if (name.empty()) {
            put(unnamed_);
        } else if (const auto opened = named_.find(name); opened != named_.end()) {
            put(opened->second);
        }
    }
    unplaced_.clear();
}

void portals::lose(portal_loss loss)
{
    bool has_lost = false;
    const auto mark = [&](portal& each) {
        if (each.node != loss.node) return;
        each = {.statement = each.statement, .node = portal::lost};
        has_lost = true;
    };
    mark(unnamed_);
    for (auto& each : named_) mark(each.second);
    for (auto& each : journal_) mark(each.previous);
    if (has_lost) last_loss_ = std::move(loss);
}

template <class Predicate>
void portals::close_earlier_if(Predicate is_closed)
{
    std::unordered_set<std::string_view> bound_later;
    for (const auto& each : std::span{journal_}.subspan(answered_count_)) {
        if (each.type == 'B') bound_later.insert(each.name);
    }
    if (is_closed({}, unnamed_) && !bound_later.contains({})) unnamed_ = {};
    std::erase_if(named_, [&](const auto& each) {
        return is_closed(each.first, each.second) && !bound_later.contains(each.first);
    });
}

void portals::close_cursor(std::string_view name)
{
    close_earlier_if(
        [name](std::string_view each, const portal&) { return name.empty() || each == name; });
}

void portals::forget(int node)
{
    close_earlier_if([node](std::string_view, const portal& each) { return each.node == node; });
}

void portals::forget_elsewhere(int node)
{
    const auto is_elsewhere = [node](const portal& each) {
        return each.node != node && each.node != portal::unplaced;
    };
    if (is_elsewhere(unnamed_)) unnamed_ = {};
    std::erase_if(named_, [&](const auto& each) { return is_elsewhere(each.second); });
}

void portals::keep(char type, std::string_view name)
{
    const auto* const known = find_entry(name);
    journal_.push_back({.type = type,
                        .name = std::string{name},
                        .previous = known ? *known : portal{},
                        .number = 0});
}

void portals::note_sent(char type, int node, std::uint32_t number)
{
    if (sent_count_ == journal_.size()) return;
    auto& oldest = journal_[sent_count_];
    if (oldest.type != type) return;
    oldest.number = number;
    if (oldest.previous.is_open && oldest.previous.node == portal::unplaced)
        oldest.previous.node = node;
    ++sent_count_;
}

void portals::note_answered(char type, std::uint32_t number)
{
    if (answered_count_ == sent_count_) return;
    auto& oldest = journal_[answered_count_];
    if (oldest.type != type || oldest.number != number) return;
    oldest = {};
    ++answered_count_;
    const bool is_long =
        answered_count_ >= compaction_threshold && answered_count_ > journal_.size() / 2;
    if (answered_count_ != journal_.size() && !is_long) return;
    journal_.erase(journal_.begin(),
                   journal_.begin() + static_cast<std::ptrdiff_t>(answered_count_));
    sent_count_ -= answered_count_;
    answered_count_ = 0;
}

void portals::undo_last()
{
    auto& last = journal_.back();
    if (!last.previous.is_open && last.previous.node != portal::lost) {
        close(last.name);
    } else if (last.name.empty()) {
        unnamed_ = std::move(last.previous);
    } else {
        named_[last.name] = std::move(last.previous);
    }
    journal_.pop_back();
}

void portals::undo_unanswered()
{
    while (journal_.size() > answered_count_) undo_last();
    forget_journal();
}

void portals::forget_journal()
{
    if (journal_.capacity() > kept_count_max) {
        journal_ = {};
    } else {
        journal_.clear();
    }
    answered_count_ = sent_count_ = 0;
}

void portals::rewind()
{
    while (journal_.size() > sent_count_) undo_last();
    unplaced_.clear();
}

void portals::clear()
{
    close_all();
    unplaced_.clear();
    forget_journal();
}

}  // namespace pgtorii::core
