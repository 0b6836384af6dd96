#include "config/parameters/sample.hpp"

#include "config/parameters/parameter.hpp"
#include "config/parameters/parameter_text.hpp"
#include "config/text/text.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace pgtorii::config {
namespace {

constexpr std::string_view preamble =
    R"(# Configuration of pgtorii. It reads the pgpool.conf of Pgpool-II 4.3 and later.
#
# Each line has the form name = value; the equals sign is optional. Put strings in single quotes,
# and write '' for a quote inside them. Numbers, keywords and on/off need no quotes. A # begins a
# comment. If a parameter is set twice, the last setting applies. Time units are us, ms, s, min, h,
# d; memory units are B, kB, MB, GB, TB. A number without a unit is in the unit given in the
# parameter's description. An indexed parameter is set once for each node: backend_port0,
# backend_port1 and so on. include 'other.conf' reads another file at that point.
#
# Every parameter is listed with its default value, commented out.
)";

/// Comment lines of at most 100 columns.
std::string wrapped(std::string_view text)
{
    constexpr std::size_t width = 98;
    std::string lines;
    while (!text.empty()) {
        auto end = text.size();
        if (end > width) {
            end = text.rfind(' ', width);
            if (end == std::string_view::npos) end = std::min(text.find(' '), text.size());
        }
        lines += fmt::format("# {}\n", text.substr(0, end));
        text = trimmed(text.substr(end));
    }
    return lines;
}

std::string described(const parameter& row)
{
    if (!row.alias_of.empty())
        return fmt::format("# {} is an old name of {}.\n\n", row.name, row.alias_of);
    const auto name = indexed_name(row, 0);
    std::string text = wrapped(explained(row));
    if (!row.instead.empty()) text += wrapped(fmt::format("No effect here: {}.", row.instead));
    if (const auto value = written_default(row); !value.empty())
        return text + fmt::format("#{} = {}\n\n", name, value);
    return text + fmt::format("# {} is not set by default.\n\n", name);
}

}  // namespace

std::string sample_config()
{
    std::string text(preamble);
    for (const auto& part : sections()) {
        const std::string rule(78, '-');
        text += fmt::format("\n# {}\n# {}\n# {}\n\n", rule, part.name, rule);
        for (const auto& row : part.rows) text += described(row);
    }
    return text;
}

}  // namespace pgtorii::config
