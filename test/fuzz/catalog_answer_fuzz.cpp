// What a server may answer to questions about its catalog. Each line is a row with tabs between its
// fields, "\N" is NULL, and an empty line ends an answer. Each line is also tried as the body of a
// DataRow.

#include "protocol/byte_reader.hpp"
#include "protocol/writer.hpp"
#include "routing/catalog/catalog_question.hpp"
#include "routing/catalog/function_study.hpp"
#include "test/fuzz/pieces.hpp"

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string_view>
#include <vector>

using namespace pgtorii;
using namespace pgtorii::fuzz;
using namespace pgtorii::routing;

namespace {

using field = std::optional<std::string_view>;
using row = std::vector<std::byte>;

std::vector<std::string_view> split(std::string_view text, char between)
{
    std::vector<std::string_view> parts;
    for (auto end = text.find(between); end != text.npos; end = text.find(between)) {
        parts.push_back(text.substr(0, end));
        text.remove_prefix(end + 1);
    }
    parts.push_back(text);
    return parts;
}

row body_of(std::span<const field> fields)
{
    protocol::message_buffer written;
    return copy_of(written.data_row(fields).bytes().subspan(protocol::frame_header::size));
}

/// What was read is written as the same bytes, and a part of it is no row.
bool is_row(const row& body)
{
    std::array<field, 3> fields;
    if (!read_row(body, fields)) return false;
    require(body_of(fields) == body);
    require(!read_row(copy_of(bytes{body}.first(body.size() - 1)), fields));
    return true;
}

row row_of(std::string_view line)
{
    if (auto as_it_is = copy_of(protocol::as_byte_span(line)); is_row(as_it_is)) return as_it_is;
    std::vector<field> fields;
    for (const auto text : split(line, '\t')) fields.push_back(text == "\\N" ? field{} : text);
    auto body = body_of(fields);
    require(is_row(body) == (fields.size() == 3));
    return body;
}

/// Rows come in any order, and none takes back what another has said.
void check_question(const std::vector<row>& rows)
{
    static const catalog_question unanswered{
        {{name_kind::relation, "t"}, {name_kind::relation, "s.v"}, {name_kind::function, "f"}}};
    auto forward = unanswered;
    auto backward = unanswered;
    const auto count = unanswered.names().size();
    std::vector<bool> are_plain(count, true);
    for (std::size_t i = 0; i < rows.size(); ++i) {
        static_cast<void>(backward.add_row(rows[rows.size() - 1 - i]));
        if (forward.add_row(rows[i])) require(is_row(rows[i]));
        for (std::size_t name = 0; name < count; ++name) {
            require(are_plain[name] || !is_plain(forward.answer(name)));
            are_plain[name] = is_plain(forward.answer(name));
        }
    }
    for (std::size_t name = 0; name < count; ++name) {
        const auto& one = forward.answer(name);
        const auto& other = backward.answer(name);
        require(is_plain(one) == is_plain(other) && runs_code(one) == runs_code(other));
        require(one.tables_are_all == other.tables_are_all);
        require(!one.tables_are_all || one.tables == other.tables);
        require(std::ranges::adjacent_find(one.tables, std::greater_equal{}) == one.tables.end());
    }
}

/// A study ends, and a function whose source has not come is not clean. Its questions have names
/// from the answers in them, and must still be one text for the server.
void check_study(const std::vector<std::vector<row>>& answers)
{
    function_study study{{name_kind::function, "f"}};
    for (std::size_t asked = 0; const auto sql = study.next(); ++asked) {
        require(sql->find('\0') == sql->npos && asked < answers.size() + 20);
        if (asked >= answers.size()) continue;
        for (const auto& each : answers[asked]) {
            if (!study.add_row(each)) return;
        }
    }
    require(!study.result().is_clean || !answers.front().empty());
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size)
{
    std::vector<std::vector<row>> answers(1);
    for (const auto line : split({reinterpret_cast<const char*>(data), size}, '\n')) {
        if (line.empty())
            answers.emplace_back();
        else
            answers.back().push_back(row_of(line));
    }
    check_question(answers.front());
    check_study(answers);
    return 0;
}
