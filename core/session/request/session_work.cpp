#include "core/session/request/session_work.hpp"

#include "core/statistics/census.hpp"
#include "protocol/message.hpp"
#include "protocol/writer.hpp"

#include <utility>

namespace pgtorii::core {

namespace {

/// The same for texts as kept_count_max for lists.
constexpr std::size_t kept_bytes_max = 4096;

template <class Value>
void clear_list(std::vector<Value>& list)
{
    if (list.capacity() == 0) return;
    if (list.capacity() > kept_count_max) {
        list = std::vector<Value>{};
    } else {
        list.clear();
    }
}

void clear_text(std::string& text)
{
    if (text.capacity() > kept_bytes_max) {
        std::string{}.swap(text);
    } else {
        text.clear();
    }
}

}  // namespace

bool place::narrow(const place& wish)
{
    using enum kind;
    if (wish.what == anywhere) return true;
    if (what == anywhere) {
        *this = wish;
        return true;
    }
    if (what == balanced) {
        // What may be balanced may also be served by the primary, or where a portal is.
        if (wish.what != balanced) *this = wish;
        return true;
    }
    if (what == main) {
        // While the primary is down, that reason would let the whole segment try a standby.
        if (wish.what == main && why.reason == routing::reason::catalog_unknown) why = wish.why;
        return wish.what != at_node;
    }
    if (wish.what == at_node) return wish.node == node;
    return wish.what == balanced;
}

void session_work::clear()
{
    clear_list(request.items);
    request = {.items = std::move(request.items)};
    progress = {};
    pending.shrink(kept_count_max);
    clear_list(needed_statements);
    unpreparable_statements.clear();
    portals.clear();
    pipeline.reset();
    names.clear();

    standby.clear();
    altering.finish(true);
    retry_buffer.forget();
    held.clear();
    timer.clear();
    judged = nullptr;
    judged_place = {};
    long_text.reset();
    for (auto* const text : {&query_text, &effects_text}) clear_text(*text);
    internal = {};

    lost_error = nullptr;
    drained_bytes = 0;
    transaction_began = {};
    postponed.reset();
    is_timeout_suspended = is_terminated_by_sql = false;
}

std::string_view session_work::running_statement() const
{
    std::string_view text;
    if (progress.is_query()) {
        text = std::string_view{query_text}.substr(0, query_text.find('\0'));
    } else if (judged) {
        text = judged->text;
    } else if (!request.items.empty() && request.items.front().statement) {
        text = request.items.front().statement->text;
    }
    return text.substr(0, kept_statement_bytes);
}

}  // namespace pgtorii::core
