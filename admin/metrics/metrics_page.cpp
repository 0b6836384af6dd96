#include "admin/metrics/metrics_page.hpp"

#include "config/text/odd_character.hpp"

#include <fmt/format.h>

#include <chrono>

namespace pgtorii::admin {

namespace {

void add_escaped(std::string& to, std::string_view value)
{
    const bool is_text = config::is_utf8(value);
    for (const char c : value) {
        if (c == '\n')
            to += "\\n";
        else if (c == '"' || c == '\\')
            to += {'\\', c};
        else if (static_cast<unsigned char>(c) >= 0x80 && !is_text)
            to += "\xEF\xBF\xBD";
        else
            to += c;
    }
}

}  // namespace

void metrics_page::begin(std::string_view name, std::string_view type, std::string_view help)
{
    name_ = name;
    text_ += fmt::format("# HELP {} {}\n# TYPE {} {}\n", name, help, name, type);
}

void metrics_page::add(labels label_set, double value)
{
    add_sample({}, label_set, {}, fmt::format("{}", value));
}

void metrics_page::add(labels label_set, const duration_counts& durations)
{
    std::uint64_t count = 0;
    for (std::size_t i = 0; i < durations.buckets.size(); ++i) {
        count += durations.buckets[i];
        const std::chrono::duration<double> end = duration_counts::end_of(i);
        const bool is_last = i + 1 == durations.buckets.size();
        add_sample("_bucket", label_set, is_last ? "+Inf" : fmt::format("{}", end.count()),
                   std::to_string(count));
    }
    const std::chrono::duration<double> sum = durations.sum;
    add_sample("_sum", label_set, {}, fmt::format("{}", sum.count()));
    add_sample("_count", label_set, {}, std::to_string(count));
}

void metrics_page::add_sample(std::string_view suffix, labels label_set, std::string_view end,
                              std::string value)
{
    text_ += name_;
    text_ += suffix;
    char separator = '{';
    const auto add_label = [&](std::string_view name, std::string_view text) {
        text_ += std::exchange(separator, ',');
        text_ += name;
        text_ += "=\"";
        add_escaped(text_, text);
        text_ += '"';
    };
    for (const auto& [name, text] : label_set) add_label(name, text);
    if (!end.empty()) add_label("le", end);
    if (separator == ',') text_ += '}';
    text_ += ' ';
    text_ += value;
    text_ += '\n';
}

}  // namespace pgtorii::admin
