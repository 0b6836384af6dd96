#include "ha/consensus/consensus_file.hpp"

#include "ha/consensus/agreed_record.hpp"
#include "ha/record/record_text.hpp"
#include "ha/view/checked_text.hpp"

#include <fmt/format.h>

#include <optional>

namespace pgtorii::ha {
namespace {

constexpr int version = 3;

void add_members(std::string& text, std::string_view name, const watchdog_node_list& members)
{
    for (const auto& each : members)
        text += fmt::format("{} {} {}\n", name, each.id, each.endpoint);
}

bool take_members(std::string_view& rest, std::string_view name, watchdog_node_list& members)
{
    while (auto line = take_text_line(rest, name)) {
        const auto id = number_from<int>(take_word(*line), 10);
        const bool is_valid = id && *id >= 0 && *id < static_cast<int>(watchdog_node_count_max) &&
                              (members.empty() || members.back().id < *id);
        if (!is_valid) return false;
        members.push_back({.id = *id, .endpoint = std::string{*line}});
    }
    return true;
}

/// Parses the lines between the version and the checksum.
std::optional<persistent_state> take_persistent_state(std::string_view& rest)
{
    persistent_state found;
    const auto memory = take_line<int>(rest, "memory");
    const auto self = take_line<int>(rest, "self");
    if (!take_members(rest, "member", found.members)) return std::nullopt;
    if (!take_members(rest, "former", found.former)) return std::nullopt;
    const auto former_majority = take_line<std::size_t>(rest, "majority");
    const auto settled = take_line<int>(rest, "settled");
    const auto term = take_line<std::uint64_t>(rest, "term");
    const auto vote = take_line<int>(rest, "vote");
    auto state = take_agreed_state(rest);
    const bool is_valid = memory && *memory >= 0 &&
                          *memory <= static_cast<int>(file_condition::lost) && self &&
                          former_majority && settled && term && *term <= term_max && vote && state;
    if (!is_valid) return std::nullopt;
    found.memory = static_cast<file_condition>(*memory);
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
persistent_state from_version_1(const basic_record& basic)
{
    persistent_state found;
    found.state.id.number = basic.epoch;
    found.state.memory = basic;
    return found;
}

}  // namespace

std::string text_of(const persistent_state& memory)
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

persistent_state read_persistent_state(std::string_view text)
{
    if (text.empty()) return {};
    if (const auto basic = read_basic_record(text)) return from_version_1(*basic);
    auto rest = text;
    const auto found_version = take_line<int>(rest, "version");
    auto found = take_persistent_state(rest);
    const auto content = text.substr(0, text.size() - rest.size());
    const auto checksum = take_line<std::uint32_t>(rest, "checksum", 16);
    const bool is_valid = (found_version == 2 || found_version == version) && found &&
                          checksum == checksum_of(content) && rest.empty();
    if (!is_valid) return {.memory = file_condition::lost};
    return std::move(*found);
}

}  // namespace pgtorii::ha
