#include "config/auth/pool_passwd.hpp"

#include "config/text/file_text.hpp"
#include "config/text/odd_character.hpp"
#include "config/text/secret_file.hpp"
#include "config/text/text.hpp"
#include "core/base/ascii.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

namespace pgtorii::config {
namespace {

constexpr std::size_t pool_passwd_bytes_max = 16 << 20;
constexpr std::size_t line_bytes_max = 4 << 10;
constexpr std::string_view scram_prefix = "SCRAM-SHA-256$";

/// The fields of a line: a colon ends one unless a backslash stands before it, which protects any
/// character.
std::vector<secret> fields_of(std::string_view line)
{
    std::vector<secret> fields;
    std::string field;
    field.reserve(line.size());  // no copies left behind by growth
    const auto end_field = [&] {
        fields.emplace_back(field);
        wipe(field);
    };
    for (std::size_t at = 0; at < line.size(); ++at) {
        if (line[at] == ':') {
            end_field();
            continue;
        }
        if (line[at] == '\\' && at + 1 < line.size()) ++at;
        field += line[at];
    }
    end_field();
    return fields;
}

/// Whoever copies a verifier from pg_authid forgets to protect the two colons in it.
void join_verifier(std::vector<secret>& fields)
{
    constexpr std::size_t parts = 3;
    if (fields.size() < 1 + parts) return;
    const auto first = fields[1].view();
    if (!first.starts_with(scram_prefix) || first.contains(':') ||
        first.find('$', scram_prefix.size()) != first.npos ||
        fields[2].view().find('$') == std::string_view::npos)
        return;
    std::string joined;
    joined.reserve(first.size() + fields[2].view().size() + fields[3].view().size() + 2);
    joined.append(first).append(":").append(fields[2].view());
    joined.append(":").append(fields[3].view());
    fields[1] = secret{joined};
    wipe(joined);
    fields.erase(fields.begin() + 2, fields.begin() + 4);
}

/// Somebody has pasted a hash that is cut, of another form or of pcp.conf.
bool looks_like_hash(std::string_view field)
{
    constexpr std::size_t digits = 32;
    constexpr std::size_t cut_hash_min = 20;
    const bool is_bare =
        field.size() == digits && field.find_first_not_of("0123456789abcdefABCDEF") == field.npos;
    const auto head = lower_case(field.substr(0, 3));
    return is_bare || (head == "md5" && field.size() >= cut_hash_min);
}

class reader {
public:
    explicit reader(const std::string& file) : file_(file) {}

    pool_passwd_outcome read(std::string_view bytes)
    {
        file_text text(bytes);
        if (const auto& refusal = text.refusal())
            made_.diagnostics.push_back(
                {severity::error, file_, 0, refusal->message, refusal->hint});
        std::size_t number = 0;
        while (const auto line = text.next_line()) read_line(++number, *line);
        return std::move(made_);
    }

private:
    void read_line(std::size_t number, std::string_view line)
    {
        if (trimmed(line).empty()) return;
        if (line.size() > line_bytes_max)
            return warn(number, "the line is too long and is ignored");
        if (line.contains('\0'))
            return warn(number, "the line contains a zero byte and is ignored");
        auto fields = fields_of(line);
        join_verifier(fields);
        if (fields.size() < 2 || fields[0].empty())
            return warn(number, "the line is not in the format user:password and is ignored",
                        line.starts_with('#') ? "This file does not support comments." : "");
        // Pgpool-II reads user:password:backend_user:backend_password too, and uses the first two.
        if (fields.size() != 2 && fields.size() != 4)
            return warn(number, "the line has the wrong number of fields and is ignored",
                        "Escape a colon in a name or password with a backslash.");
        const auto user = fields[0].view();
        if (trimmed(user) != user)
            warn(number,
                 fmt::format(
                     "the name {} begins or ends with white space, which is part of the name",
                     in_quotes(user)));
        if (const auto odd = find_odd_character(user); odd && odd->is_blank)
            warn(number, fmt::format("the name {} contains {}", in_quotes(user), odd->name),
                 "If this is unintended, retype the line.");
        if (user.size() > 1 && user.front() == '"' && user.back() == '"')
            warn(number,
                 fmt::format("the name {} has quotes, which are part of the name", in_quotes(user)),
                 "Write user:password without quotes.");
        if (!is_utf8(line))
            warn(number,
                 fmt::format(
                     "the entry of user {} is not valid UTF-8, the encoding that most clients use",
                     in_quotes(user)),
                 "Save the file as UTF-8.");
        if (fields[1].empty())
            warn(number, fmt::format("user {} has an empty password", in_quotes(user)));
        if (!made_.entries.add(std::string(user), entry_of(number, user, fields[1].view())))
            warn(number, fmt::format("duplicate entry for user {}: the earlier entry is used",
                                     in_quotes(user)));
    }

    /// No hash and no encrypted password has blanks at its ends; a password may have them.
    password_entry entry_of(std::size_t number, std::string_view user, std::string_view field)
    {
        const auto bare = trimmed(field);
        if (auto stored = password_entry_of(bare); stored.kind != password_kind::text)
            return stored;
        if (looks_like_hash(bare))
            warn(number,
                 fmt::format(
                     "the password of user {} looks like a hash, but is treated as plain text",
                     in_quotes(user)),
                 "An MD5 hash is md5 followed by 32 hexadecimal digits, as printed by pgtorii "
                 "passwd --md5.");
        else if (bare != field)
            warn(number, fmt::format("the password of user {} begins or ends with white space, "
                                     "which is part of the password",
                                     in_quotes(user)));
        return password_entry_of(field);
    }

    void warn(std::size_t number, std::string message, std::string hint = {})
    {
        if (made_.diagnostics.size() < diagnostics_max)
            made_.diagnostics.push_back(
                {severity::warning, file_, number, std::move(message), std::move(hint)});
    }

    const std::string& file_;
    pool_passwd_outcome made_;
};

std::string escaped(std::string_view text)
{
    std::string made;
    made.reserve(text.size() * 2);
    for (const char c : text) {
        if (c == ':' || c == '\\') made += '\\';
        made += c;
    }
    return made;
}

}  // namespace

const password_entry* pool_passwd::find(std::string_view user) const
{
    const auto found = entries_.find(user);
    return found == entries_.end() ? nullptr : &found->second;
}

bool pool_passwd::add(std::string user, password_entry entry)
{
    return entries_.try_emplace(std::move(user), std::move(entry)).second;
}

password_entry password_entry_of(std::string_view field)
{
    constexpr std::size_t md5_bytes = 35;
    constexpr std::string_view aes_prefix = "AES";
    constexpr std::string_view text_prefix = "TEXT";
    password_entry made;
    if (field.starts_with("md5") && field.size() == md5_bytes) {
        made.kind = password_kind::md5;
    } else if (field.starts_with(aes_prefix)) {
        made.kind = password_kind::aes;
        field.remove_prefix(aes_prefix.size());
    } else if (field.starts_with(scram_prefix)) {
        made.kind = password_kind::scram;
    } else if (field.starts_with(text_prefix)) {
        field.remove_prefix(text_prefix.size());
    }
    made.value = secret{field};
    return made;
}

pool_passwd_outcome load_pool_passwd(const std::string& path)
{
    const auto file = read_secret_file(path, pool_passwd_bytes_max);
    const auto failed = [&](severity level, std::string_view why) {
        pool_passwd_outcome made;
        made.diagnostics.push_back(
            {level, path, 0, fmt::format("could not read {}: {}", in_quotes(path), why), {}});
        return made;
    };
    if (file.failure != 0)
        return failed(file.failure == ENOENT ? severity::warning : severity::error,
                      std::strerror(file.failure));
    if (file.is_cut) return failed(severity::error, "the file is too large");
    auto made = load_pool_passwd_text(path, file.bytes.view());
    if (file.is_open_to_others)
        made.diagnostics.push_back(
            {severity::warning, path, 0, "the password file has world access",
             "Give the file the group of pgtorii's user with chgrp, then run chmod 0640."});
    return made;
}

pool_passwd_outcome load_pool_passwd_text(const std::string& name, std::string_view text)
{
    return reader{name}.read(text);
}

std::string updated_pool_passwd(std::string_view content, std::span<const password_change> changes)
{
    std::vector<bool> is_written(changes.size());
    std::string made;
    std::size_t more = 0;
    for (const auto& each : changes) more += 2 * (each.user.size() + each.field.view().size() + 1);
    made.reserve(content.size() + more + 1);
    const auto put = [&](std::size_t index) {
        auto field = escaped(changes[index].field.view());
        made.append(escaped(changes[index].user)).append(":").append(field).append("\n");
        wipe(field);
        is_written[index] = true;
    };
    // Of several changes for one user, the last one counts.
    const auto change_of = [&](std::string_view user) {
        auto index = changes.size();
        while (index > 0 && changes[index - 1].user != user) --index;
        return index;  // one more than the place, or zero
    };
    file_text rest(content);
    for (auto before = rest.rest(); const auto line = rest.next_line(); before = rest.rest()) {
        const auto fields = fields_of(*line);
        const auto index = fields.size() < 2 ? 0 : change_of(fields[0].view());
        if (index > 0 && !is_written[index - 1]) {
            put(index - 1);
            continue;
        }
        made.append(before.substr(0, before.size() - rest.rest().size()));
        if (!made.ends_with('\n')) made.append("\n");
    }
    for (std::size_t index = 0; index != changes.size(); ++index) {
        if (!is_written[index] && change_of(changes[index].user) == index + 1) put(index);
    }
    return made;
}

std::optional<problem> update_pool_passwd(const std::string& path,
                                          std::span<const password_change> changes)
{
    const auto file = read_secret_file(path, pool_passwd_bytes_max);
    if (file.is_cut || (file.failure != 0 && file.failure != ENOENT))
        return problem{fmt::format("could not read {}: {}", in_quotes(path),
                                   std::strerror(file.is_cut ? EFBIG : file.failure)),
                       {}};
    if (const auto refusal = file_text(file.bytes.view()).refusal())
        return problem{fmt::format("could not read {}: {}", in_quotes(path), refusal->message),
                       refusal->hint};
    auto content = updated_pool_passwd(file.bytes.view(), changes);
    auto failure = replace_file(path, content);
    wipe(content);
    return failure;
}

}  // namespace pgtorii::config
