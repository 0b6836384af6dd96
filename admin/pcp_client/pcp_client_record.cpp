#include "admin/pcp_client/pcp_client_record.hpp"

#include "config/text/text.hpp"
#include "core/base/always_assert.hpp"
#include "ha/view/number_text.hpp"
#include "protocol/pcp_packet.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <ostream>

namespace pgtorii::admin::pcp_client {

namespace {

template <class Number>
Number valid_number(std::optional<Number> read)
{
    if (!read) throw invalid_response();
    return *read;
}

}  // namespace

refused invalid_response()
{
    return refused{"command failed. invalid response"};
}

std::string escape_for_terminal(std::string_view text)
{
    std::string shown;
    for (;;) {
        const auto part = text.substr(0, text.find_first_of("\n\t"));
        shown += config::printable(part);
        if (part.size() == text.size()) return shown;
        shown += text[part.size()];
        text.remove_prefix(part.size() + 1);
    }
}

row_reader::row_reader(std::string_view row)
{
    for (const auto each : protocol::pcp_strings(row)) fields_.push_back(escape_for_terminal(each));
}

const std::string& row_reader::operator[](std::size_t index) const
{
    if (index >= fields_.size()) throw invalid_response();
    return fields_[index];
}

std::int64_t row_reader::next_number()
{
    return valid_number(ha::number_from<std::int64_t>(next(), 10));
}

double row_reader::next_real()
{
    return valid_number(ha::fraction_from(next()));
}

void print_record(std::span<const std::string_view> titles, std::span<const std::string> values,
                  bool is_verbose, std::ostream& out)
{
    always_assert(values.size() <= titles.size());
    if (!is_verbose) {
        out << fmt::format("{}\n", fmt::join(values, " "));
        return;
    }
    const auto width = std::ranges::max(titles, {}, &std::string_view::size).size();
    for (std::size_t index = 0; index < values.size(); ++index)
        out << fmt::format("{:<{}} : {}\n", titles[index], width, values[index]);
    out << '\n';
}

}  // namespace pgtorii::admin::pcp_client
