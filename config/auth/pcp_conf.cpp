#include "config/auth/pcp_conf.hpp"

#include "config/text/file_text.hpp"
#include "config/text/odd_character.hpp"
#include "config/text/secret_file.hpp"
#include "config/text/text.hpp"
#include "core/base/ascii.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <cstring>

namespace pgtorii::config {
namespace {

constexpr std::size_t pcp_conf_bytes_max = 1 << 20;
constexpr std::size_t hash_digits = 32;
constexpr const char* hash_advice = "Write the hash that pgtorii passwd --pcp prints.";

/// The result of parsing a line: an entry or an error.
struct line_outcome {
    pcp_users::entry entry;
    problem failure{};
};

line_outcome read_line(std::string_view line)
{
    const auto colon = line.rfind(':');
    if (colon == line.npos || colon == 0)
        return {.entry = {}, .failure = {"the line is not in the format user:hash", hash_advice}};
    const auto user = trimmed(line.substr(0, colon));
    auto hash = trimmed(line.substr(colon + 1));
    if (const auto odd = find_odd_character(hash); odd && odd->is_blank)
        hash = trimmed(hash.substr(0, odd->at));  // a pasted hash may end with a no-break space
    if (hash.size() == hash_digits + 3 && hash.starts_with("md5"))
        return {
            .entry = {},
            .failure = {
                fmt::format(
                    "the hash of user {} is in pool_passwd format, which includes the user name",
                    in_quotes(user)),
                hash_advice}};
    const bool is_hash =
        hash.size() == hash_digits && hash.find_first_not_of("0123456789abcdefABCDEF") == hash.npos;
    if (!is_hash)
        return {
            .entry = {},
            .failure = {fmt::format("invalid MD5 hash for user {}: expected {} hexadecimal digits",
                                    in_quotes(user), hash_digits),
                        hash_advice}};
    auto lower = lower_case(hash);
    line_outcome parsed{.entry = {.user = std::string(user), .hash = secret{lower}}};
    wipe(lower);
    return parsed;
}

}  // namespace

std::vector<std::string_view> pcp_users::hashes_of(std::string_view user) const
{
    std::vector<std::string_view> found;
    for (const auto& each : entries_) {
        if (each.user == user) found.push_back(each.hash.view());
    }
    return found;
}

pcp_users_outcome load_pcp_conf(const std::string& path)
{
    const auto file = read_secret_file(path, pcp_conf_bytes_max);
    if (file.failure != 0 || file.is_cut) {
        pcp_users_outcome failed;
        failed.failure = file.is_cut ? EFBIG : file.failure;
        failed.diagnostics.push_back(
            {severity::error,
             path,
             0,
             fmt::format("could not read {}: {}", in_quotes(path),
                         file.is_cut ? "the file is too large" : std::strerror(file.failure)),
             {}});
        return failed;
    }
    auto parsed = load_pcp_conf_text(path, file.bytes.view());
    if (file.is_open_to_others && !parsed.users.all().empty())
        parsed.diagnostics.push_back(
            {severity::warning, path, 0,
             "the file has world access, and its hashes are equivalent to passwords",
             "Give the file the group of pgtorii's user with chgrp, then run chmod 0640."});
    return parsed;
}

pcp_users_outcome load_pcp_conf_text(const std::string& name, std::string_view text)
{
    pcp_users_outcome parsed;
    file_text lines(text);
    if (const auto& refusal = lines.refusal())
        parsed.diagnostics.push_back({severity::error, name, 0, refusal->message, refusal->hint});
    std::size_t number = 0;
    while (const auto next = lines.next_line()) {
        ++number;
        const auto line = trimmed(*next);
        if (line.empty() || line.starts_with('#')) continue;
        auto outcome = read_line(line);
        if (outcome.failure.message.empty()) {
            if (!is_utf8(outcome.entry.user))
                parsed.diagnostics.push_back(
                    {severity::warning, name, number,
                     fmt::format("the name {} is not valid UTF-8", in_quotes(outcome.entry.user)),
                     "Save the file as UTF-8."});
            parsed.users.add(std::move(outcome.entry));
        } else if (parsed.diagnostics.size() < diagnostics_max) {
            parsed.diagnostics.push_back({severity::warning, name, number,
                                          std::move(outcome.failure.message),
                                          std::move(outcome.failure.hint)});
        }
    }
    return parsed;
}

}  // namespace pgtorii::config
