#include "core/cache/recording.hpp"

#include "protocol/message.hpp"

#include <utility>

namespace pgtorii::core {

void recording::add(std::span<const std::byte> bytes)
{
    if (is_too_large_) return;
    if (answer_.size() + bytes.size() > bytes_max_) {
        is_too_large_ = true;
        answer_ = {};
        return;
    }
    answer_.append(reinterpret_cast<const char*>(bytes.data()), bytes.size());
}

std::optional<cached_result> recording::finish()
{
    if (is_too_large_) return std::nullopt;
    auto rest = std::as_bytes(std::span{answer_});
    bool is_complete = false;
    while (const auto header = protocol::peek_header(rest)) {
        if (header->total() > rest.size()) return std::nullopt;
        const std::string_view message{reinterpret_cast<const char*>(rest.data()), header->total()};
        switch (header->type) {
        case 't':
        case 'T': result_.description += message; break;
        case 'C': is_complete = true; [[fallthrough]];
        case 'D': result_.rows += message; break;
        case '1':
        case '2':
        case '3':
        case 'Z': break;
        // A notice or ParameterStatus must not be replayed to other clients.
        default: return std::nullopt;
        }
        rest = rest.subspan(header->total());
    }
    if (!rest.empty() || !is_complete) return std::nullopt;
    return std::exchange(result_, {});
}

}  // namespace pgtorii::core
