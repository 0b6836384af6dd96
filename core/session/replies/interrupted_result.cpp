#include "core/session/replies/interrupted_result.hpp"

#include "protocol/byte_reader.hpp"
#include "protocol/message.hpp"
#include "protocol/server_messages.hpp"

#include <cstring>

namespace pgtorii::core {

std::span<std::byte> remove_interrupted_result(std::span<std::byte> replies)
{
    std::size_t result_at = 0;
    auto rest = replies;
    while (const auto header = protocol::peek_header(rest)) {
        // What follows a ReadyForQuery may belong to another request.
        if (!protocol::is_possible(protocol::server_lengths, *header) ||
            header->total() > rest.size() || header->type == 'Z')
            break;
        const auto body = rest.first(header->total()).subspan(protocol::frame_header::size);
        if (header->type == 'E') {
            const auto error = protocol::read_error(body);
            if (error.sqlstate != "57P01" || !error.is_fatal()) break;
            std::memmove(replies.data() + result_at, rest.data(), rest.size());
            return replies.first(result_at + rest.size());
        }
        rest = rest.subspan(header->total());
        const bool is_result =
            header->type == 'D' ||
            (header->type == 'C' && protocol::as_text(body).starts_with("SELECT "));
        if (!is_result) result_at = replies.size() - rest.size();
    }
    return replies;
}

}  // namespace pgtorii::core
