#include "routing/catalog/function_study.hpp"

#include "routing/catalog/catalog_sql.hpp"
#include "routing/catalog/function_text.hpp"

#include <algorithm>
#include <array>
#include <iterator>
#include <utility>

namespace pgtorii::routing {

std::optional<std::string> function_study::next()
{
    if (asked_) take_facts();
    if (!asked_sources_.empty()) take_sources();
    if (!is_clean_) return std::nullopt;
    if (!ahead_.empty()) {
        const auto count = std::min(ahead_.size(), names_of_question);
        const auto rest = ahead_.end() - static_cast<std::ptrdiff_t>(count);
        std::vector<catalog_name> now(rest, ahead_.end());
        ahead_.erase(rest, ahead_.end());
        if (!catalog_question::is_answerable(now)) {
            is_clean_ = false;
            return std::nullopt;
        }
        asked_.emplace(std::move(now));
        return asked_->sql();
    }
    if (unread_.empty()) return std::nullopt;
    asked_sources_ = std::exchange(unread_, {});
    has_source_.assign(asked_sources_.size(), false);
    source_count_ += asked_sources_.size();
    is_clean_ = source_count_ <= source_count_max;
    if (!is_clean_) return std::nullopt;
    return sources_sql(asked_sources_);
}

bool function_study::add_row(std::span<const std::byte> body)
{
    if (asked_) return asked_->add_row(body);
    std::array<std::optional<std::string_view>, 3> fields;
    if (!read_row(body, fields) || !fields[0] || !fields[1] || !fields[2]) return false;
    const auto item = read_number(*fields[0]);
    if (!item || *item >= asked_sources_.size()) return false;
    has_source_[*item] = true;
    auto text = read_function_text(*fields[1], *fields[2]);
    is_clean_ = is_clean_ && text.is_clean;
    takes_numbers_ = takes_numbers_ || text.takes_numbers;
    may_write_ = may_write_ || text.may_write;
    add(std::move(text.names));
    return true;
}

void function_study::take_facts()
{
    const auto& names = asked_->names();
    for (std::size_t i = 0; i < names.size(); ++i) {
        const auto& facts = asked_->answer(i);
        takes_numbers_ = takes_numbers_ || facts.numbers_rows;
        if (facts.has_deep_cascade) is_clean_ = false;
        if (runs_code(facts) && can_study(names[i].kind)) {
            unread_.push_back(names[i]);
        } else if (runs_code(facts) || facts.reads_temporary_table) {
            is_clean_ = false;
        }
    }
    asked_.reset();
}

void function_study::take_sources()
{
    // One that isn't there any more, or whose name means another now.
    if (std::ranges::find(has_source_, false) != has_source_.end()) is_clean_ = false;
    asked_sources_.clear();
}

void function_study::add(std::vector<catalog_name> names)
{
    for (auto& each : names) {
        if (known_.insert(each).second) ahead_.push_back(std::move(each));
    }
    if (known_.size() > name_count_max) is_clean_ = false;
}

}  // namespace pgtorii::routing
