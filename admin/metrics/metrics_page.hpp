#pragma once

#include "core/base/counters.hpp"

#include <cstdint>
#include <initializer_list>
#include <string>
#include <string_view>
#include <utility>

namespace pgtorii::admin {

/// Builds a page of metrics in Prometheus' text format 0.0.4.
class metrics_page {
public:
    using labels = std::initializer_list<std::pair<std::string_view, std::string_view>>;

    /// Begins a metric family, to which the following samples belong. `type` is "gauge", "counter"
    /// or "histogram".
    void begin(std::string_view name, std::string_view type, std::string_view help);
    void add(labels label_set, std::uint64_t value)
    {
        add_sample({}, label_set, {}, std::to_string(value));
    }
    void add(labels label_set, double value);
    void add(labels label_set, const duration_counts& durations);

    std::string take() { return std::move(text_); }

private:
    void add_sample(std::string_view suffix, labels label_set, std::string_view end,
                    std::string value);

    std::string text_;
    std::string name_;
};

}  // namespace pgtorii::admin
