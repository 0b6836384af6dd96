#include "ha/client/serializable_retry.hpp"

#include "protocol/message.hpp"
#include "protocol/server_messages.hpp"

#include <algorithm>

namespace pgtorii::ha {
namespace {

std::size_t count_requests(std::span<const std::byte> messages)
{
    std::size_t count = 0;
    while (const auto header = protocol::peek_header(messages)) {
        if (header->type == 'Q' || header->type == 'S') ++count;
        messages = messages.subspan(std::min(header->total(), messages.size()));
    }
    return count;
}

bool refuses_serializable(std::span<const std::byte> error)
{
    const auto fields = protocol::read_error(error);
    return fields.sqlstate == "0A000" && fields.routine == "GetSerializableTransactionSnapshot";
}

}  // namespace

void serializable_retry::on_question(std::span<const std::byte> messages)
{
    if (has_lowered_level_ || owed_count_ > 0 || messages.empty()) return;
    question_.wipe();
    question_.raw(messages);
}

bool serializable_retry::takes(char type, std::span<const std::byte> body,
                               protocol::message_buffer& out)
{
    if (owed_count_ == 0) {
        if (type == 'E' && !question_.is_empty() && refuses_serializable(body))
            owed_count_ = count_requests(question_.bytes());
        else if (type == 'D' || type == 'Z')
            question_.wipe();
        return owed_count_ > 0;
    }
    if (type != 'Z' || --owed_count_ > 0) return true;
    if (!has_lowered_level_) {
        // A probe still finds a level above READ COMMITTED. SET needs no snapshot.
        out.query("SET default_transaction_isolation = 'repeatable read'");
        has_lowered_level_ = true;
        owed_count_ = 1;
    } else {
        out.raw(question_.bytes());
        question_.wipe();
    }
    return true;
}

}  // namespace pgtorii::ha
