#include "core/session/request/inserted_discard.hpp"

#include "protocol/byte_reader.hpp"
#include "protocol/server_messages.hpp"
#include "routing/sql/builtin_names.hpp"
#include "routing/sql/statement_locator.hpp"

#include <algorithm>
#include <array>
#include <charconv>

namespace pgtorii::core {

namespace {

constexpr std::string_view discard_command = "DISCARD SEQUENCES;";

}  // namespace

bool changes_characteristics(const routing::statement_facts& statement)
{
    using enum routing::statement_kind;
    return statement.kind == set_transaction || statement.kind == begin ||
           (statement.kind == set && routing::is_transaction_setting(statement.name));
}

std::size_t count_before_snapshot(const routing::query_facts& query)
{
    using enum routing::statement_kind;
    // Source: PostgreSQL, PlannedStmtRequiresSnapshot().
    constexpr std::array without_snapshot{begin,  savepoint,       release_savepoint, lock,
                                          set,    set_transaction, set_constraints,   show,
                                          listen, notify};
    std::size_t count = 0;
    for (std::size_t i = 0; i < query.statements.size(); ++i) {
        const auto& each = query.statements[i];
        if (!std::ranges::contains(without_snapshot, each.kind)) break;
        if (each.kind == lock || changes_characteristics(each)) count = i + 1;
    }
    return count;
}

std::string inserted_discard::insert(const routing::query_facts& query, std::string_view sql)
{
    index_ = static_cast<std::uint32_t>(count_before_snapshot(query));
    offset_ = static_cast<std::uint32_t>(
        routing::statement_locator{}.text_of(query, sql, index_).data() - sql.data());
    has_completed_ = false;
    return std::string{sql}.insert(offset_, discard_command);
}

std::optional<std::string>
inserted_discard::restore_position(std::span<const std::byte> error) const
{
    if (index_ == 0) return std::nullopt;
    const auto field = protocol::read_error(error).position;
    const auto body = protocol::as_text(error);
    // Only the start of a very long message is known.
    if (!field || !body.ends_with(std::string_view{"\0\0", 2})) return std::nullopt;
    std::size_t position = 0;
    std::from_chars(field->data(), field->data() + field->size(), position);
    // A syntax error comes before any completion. Positions count characters, not bytes.
    if (position <= discard_command.size() || (!has_completed_ && position <= offset_))
        return std::nullopt;
    return std::string{body}.replace(static_cast<std::size_t>(field->data() - body.data()),
                                     field->size(),
                                     std::to_string(position - discard_command.size()));
}

}  // namespace pgtorii::core
