#include "core/session/analyze/sole_statement.hpp"

#include "core/base/ascii.hpp"
#include "core/session/analyze/named_statements.hpp"
#include "protocol/byte_reader.hpp"
#include "protocol/client_messages.hpp"
#include "routing/sql/lexer.hpp"

#include <algorithm>

namespace pgtorii::core {

std::optional<sole_statement> sole_statement_of(std::span<const std::byte> input,
                                                const session_work& work,
                                                const request_framing& framing)
{
    constexpr auto header_bytes = protocol::frame_header::size;
    if (!framing.is_whole || !framing.has_end || !work.request.facts ||
        work.request.facts->is_multi())
        return std::nullopt;
    const auto bytes = input.first(framing.bytes);
    if (framing.type == request_framing::kind::query) {
        const auto text = protocol::as_text(bytes.subspan(header_bytes));
        if (text.empty() || text.find('\0') != text.size() - 1) return std::nullopt;
        return sole_statement{work.request.facts, text.substr(0, text.size() - 1),
                              work.request.facts->first().assignments};
    }
    auto next = work.request.items.begin();
    const auto take = [&](char type) -> const request_message* {
        const bool fits =
            next != work.request.items.end() && next->type == type && !next->is_broken &&
            !next->extra().conflict &&
            (type == 'P' || type == 'S' || (next->names_portal && next->name.empty()));
        return fits ? &*next++ : nullptr;
    };
    const auto* const parse = take('P');
    const auto* const bind = take('B');
    take('D');
    if (!bind || !take('E') || !take('S') || (parse && parse->statement != bind->statement))
        return std::nullopt;
    const auto& run = bind->bound_statement();
    if (!run || !run->facts || run->is_sql) return std::nullopt;
    const auto values =
        protocol::read_bind(bytes.subspan(bind->offset + header_bytes, bind->total - header_bytes));
    if (!values) return std::nullopt;
    return sole_statement{run->facts, run->text, run->assignments(),
                          values->parameter_count > 0 || !run->declared_types.empty()};
}

bool is_certain_to_succeed(const sole_statement& statement)
{
    return !statement.has_parameters && std::ranges::none_of(statement.sql, routing::is_high);
}

std::string_view tag_of_begin(const sole_statement& begin)
{
    const bool is_start = equals_ignoring_case(routing::lexer{begin.sql}.next().text, "start");
    return is_start ? "START TRANSACTION" : "BEGIN";
}

void add_completion(session_state& session, std::string_view tag)
{
    auto& work = session.work();
    auto& out = session.home().replies;
    if (work.request.items.empty()) drop_unnamed_objects(session.record, work);
    for (const auto& item : work.request.items) {
        if (item.type == 'P') {
            session.record.prepared.add(item.statement);
            out.parse_complete();
        } else if (item.type == 'B') {
            out.bind_complete();
        } else if (item.type == 'D') {
            out.head('n', sizeof(std::uint32_t));  // NoData
        }
    }
    work.portals.clear();
    out.command_complete(tag);
}

}  // namespace pgtorii::core
