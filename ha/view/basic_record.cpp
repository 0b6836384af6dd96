#include "ha/view/basic_record.hpp"

#include "ha/view/checked_text.hpp"

#include <fmt/format.h>

namespace pgtorii::ha {

std::string text_of(const basic_record& stored)
{
    auto text = fmt::format("version {}\nepoch {}\nprimary {}\ncandidate {}\n",
                            failover_file::version, stored.epoch, stored.primary, stored.candidate);
    text += fmt::format("checksum {:08x}\n", checksum_of(text));
    return text;
}

std::optional<basic_record> read_basic_record(std::string_view text)
{
    auto rest = text;
    const auto version = take_line<int>(rest, "version");
    const auto epoch = take_line<std::uint64_t>(rest, "epoch");
    const auto primary = take_line<int>(rest, "primary");
    const auto candidate = take_line<int>(rest, "candidate");
    const auto content = text.substr(0, text.size() - rest.size());
    const auto checksum = take_line<std::uint32_t>(rest, "checksum", 16);
    const bool is_valid = version == failover_file::version && epoch && primary && candidate &&
                          checksum == checksum_of(content) && rest.empty();
    if (!is_valid) return std::nullopt;
    return basic_record{.epoch = *epoch, .primary = *primary, .candidate = *candidate};
}

}  // namespace pgtorii::ha
