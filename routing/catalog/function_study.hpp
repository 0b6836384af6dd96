#pragma once

#include "routing/catalog/catalog_question.hpp"

#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace pgtorii::routing {

/// Finds out whether a function of users leaves anything with the session that calls it, or whether
/// those behind a table do, by reading their source and that of all they call. Most only read and
/// write tables, and yet each volatile one counts as a function that may leave something. Pure: the
/// questions go to one namespace, one after the other.
class function_study {
public:
    static bool can_study(name_kind kind)
    {
        return kind == name_kind::function || kind == name_kind::relation;
    }
    explicit function_study(catalog_name of) { unread_.push_back(std::move(of)); }

    /// The next question; nullopt: the study is over.
    std::optional<std::string> next();
    /// Takes one DataRow of its answer. False: this is no answer to the question.
    [[nodiscard]] bool add_row(std::span<const std::byte> body);
    struct outcome {
        bool is_clean;          ///< Nothing is left, but for numbers taken from sequences.
        bool takes_numbers;     ///< Those may be.
        bool may_write = true;  ///< Rows.
    };
    /// When it is over.
    outcome result() const
    {
        return {.is_clean = is_clean_, .takes_numbers = takes_numbers_, .may_write = may_write_};
    }

private:
    static constexpr std::size_t names_of_question = 400;
    static constexpr std::size_t name_count_max = 4'000;
    static constexpr std::size_t source_count_max = 100;

    void take_facts();
    void take_sources();
    void add(std::vector<catalog_name> names);

    std::vector<catalog_name> ahead_;   // to be asked about
    std::set<catalog_name> known_;      // those, and all before them
    std::vector<catalog_name> unread_;  // whose source is to be read
    std::optional<catalog_question> asked_;
    std::vector<catalog_name> asked_sources_;
    std::vector<bool> has_source_;  // of them
    std::size_t source_count_ = 0;
    bool is_clean_ = true;
    bool takes_numbers_ = false;
    bool may_write_ = false;
};

}  // namespace pgtorii::routing
