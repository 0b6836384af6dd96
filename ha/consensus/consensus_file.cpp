#include "ha/consensus/consensus_file.hpp"

#include "ha/consensus/agreed_record.hpp"
#include "ha/record/record_text.hpp"
#include "ha/view/checked_text.hpp"

#include <fmt/format.h>

#include <optional>

namespace pgtorii::ha {
namespace {

constexpr int version = 3;

void add_members(std::string& text, std::string_view name, const member_list& members)
{
    for (const auto& each : members) text += fmt::format("{} {} {}\n", name, each.id, each.place);
}

bool take_members(std::string_view& rest, std::string_view name, member_list& members)
{
    while (auto line = take_text_line(rest, name)) {
        const auto id = number_from<int>(take_word(*line), 10);
        const bool is_whole = id && *id >= 0 && *id < static_cast<int>(member_count_max) &&
                              (members.empty() || members.back().id < *id);
        if (!is_whole) return false;
        members.push_back({.id = *id, .place = std::string{*line}});
    }
    return true;
}

/// Parses the lines between the version and the checksum.
std::optional<consensus_memory> take_memory(std::string_view& rest)
{
    consensus_memory found;
    const auto memory = take_line<int>(rest, "memory");
    const auto self = take_line<int>(rest, "self");
    if (!take_members(rest, "member", found.members)) return std::nullopt;
    if (!take_members(rest, "former", found.former)) return std::nullopt;
    const auto former_majority = take_line<std::size_t>(rest, "majority");
    const auto settled = take_line<int>(rest, "settled");
    const auto term = take_line<std::uint64_t>(rest, "term");
    const auto vote = take_line<int>(rest, "vote");
    auto state = take_agreed_state(rest);
    const bool is_whole = memory && *memory >= 0 && *memory <= static_cast<int>(recall::lost) &&
                          self && former_majority && settled && term && *term <= term_max && vote &&
                          state;
    if (!is_whole) return std::nullopt;
    found.memory = static_cast<recall>(*memory);
    found.self = *self;
    found.former_majority = *former_majority;
    found.is_settled = *settled != 0;
    found.term = *term;
    found.vote = *vote;
    found.state = std::move(*state);
    if (const auto record = take_text_line(rest, "record")) {
        if (record->size() > record_bytes_max || !read_cluster_record(*record)) return std::nullopt;
        put_record_text(found.state.plan, *record);
    }
    return found;
}

/// Converts version 1. It has no terms, so the epoch determines which of two states is newer.
consensus_memory memory_from(const failover_memory& alone)
{
    consensus_memory found;
    found.state.id.number = alone.epoch;
    found.state.memory = alone;
    return found;
}

}  // namespace

std::string text_of(const consensus_memory& memory)
{
    auto text = fmt::format("version {}\nmemory {}\nself {}\n", version,
                            static_cast<int>(memory.memory), memory.self);
    add_members(text, "member", memory.members);
    add_members(text, "former", memory.former);
    text += fmt::format("majority {}\nsettled {}\nterm {}\nvote {}\n", memory.former_majority,
                        memory.is_settled ? 1 : 0, memory.term, memory.vote);
    auto state = memory.state;
    const auto record = take_record_text(state.plan);
    text += text_of(state);
    if (!record.empty()) text += fmt::format("record {}\n", record);
    text += fmt::format("checksum {:08x}\n", checksum_of(text));
    return text;
}

consensus_memory read_consensus_memory(std::string_view text)
{
    if (text.empty()) return {};
    if (const auto alone = read_failover_memory(text)) return memory_from(*alone);
    auto rest = text;
    const auto found_version = take_line<int>(rest, "version");
    auto found = take_memory(rest);
    const auto content = text.substr(0, text.size() - rest.size());
    const auto checksum = take_line<std::uint32_t>(rest, "checksum", 16);
    const bool is_whole = (found_version == 2 || found_version == version) && found &&
                          checksum == checksum_of(content) && rest.empty();
    if (!is_whole) return {.memory = recall::lost};
    return std::move(*found);
}

}  // namespace pgtorii::ha
