#include "config/pgbouncer/pgbouncer_files.hpp"

#include "config/text/file_text.hpp"
#include "config/text/text.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <utility>

namespace pgtorii::config {
namespace {

constexpr std::size_t ini_bytes_max = 4 << 20;
constexpr std::size_t ini_entries_max = 20'000;
constexpr int ini_files_max = 1'000;
constexpr int ini_depth_max = 10;
constexpr std::string_view blanks = " \t";

void skip_blanks(std::string_view& text)
{
    text.remove_prefix(std::min(text.find_first_not_of(blanks), text.size()));
}

bool has_control_character(std::string_view text)
{
    return std::ranges::any_of(text, [](char c) {
        const auto byte = static_cast<unsigned char>(c);
        return (byte < 0x20 && c != '\t') || byte == 0x7f;
    });
}

/// Removes the quoted string at the start of `rest`, and returns its contents. A doubled quote is a
/// literal one. Returns nullopt if the closing quote is missing.
std::optional<std::string> take_quoted(std::string_view& rest, char quote)
{
    std::string text;
    for (std::size_t at = 1; at < rest.size(); ++at) {
        if (rest[at] == quote) {
            if (at + 1 == rest.size() || rest[at + 1] != quote) {
                rest.remove_prefix(at + 1);
                return text;
            }
            ++at;
        }
        text += rest[at];
    }
    return std::nullopt;
}

class ini_reader {
public:
    ini_reader(const std::string& path, const file_source& source)
        : ini_path_(path),
          source_(source)
    {
    }

    ini_file read()
    {
        read_file(ini_path_, 0, {ini_path_, 0});
        return std::move(file_);
    }

private:
    struct place {
        const std::string& file;
        std::size_t line;
    };

    void read_file(const std::string& path, int depth, const place& from)
    {
        if (depth > ini_depth_max || ++file_count_ > ini_files_max)
            return stop(from, "too many included files");
        std::string bytes;
        const int failure = source_.read(path, ini_bytes_max - byte_count_, bytes);
        if (failure != 0)
            return fail(from, fmt::format("could not read {}: {}", in_quotes(path),
                                          std::strerror(failure)));
        byte_count_ += bytes.size();
        if (byte_count_ > ini_bytes_max) return stop(from, "the files are too large");
        file_text text(bytes);
        if (text.refusal()) return fail({path, 0}, text.refusal()->message, text.refusal()->hint);
        std::size_t number = 0;
        while (const auto line = text.next_line()) {
            if (is_stopped_) return;
            read_line(trimmed(*line), depth, {path, ++number});
        }
    }

    void read_line(std::string_view line, int depth, const place& where)
    {
        constexpr std::string_view include_word = "%include";
        while (!line.empty() && !line.starts_with('#') && !line.starts_with(';')) {
            if (has_control_character(line))
                return fail(where, "the line contains a control character", "Retype the line.");
            if (line.starts_with(include_word) && line.find_first_of(blanks) == include_word.size())
                return read_file(path_beside(ini_path_, trimmed(line.substr(include_word.size()))),
                                 depth + 1, where);
            if (line.front() != '[') return read_entry(line, where);
            const auto end = line.find(']');
            if (end == line.npos) return fail(where, "the section has no closing bracket");
            section_ = line.substr(1, end - 1);
            line = trimmed(line.substr(end + 1));  // PgBouncer also parses the rest of the line
        }
    }

    void read_entry(std::string_view line, const place& where)
    {
        ini_entry entry{section_, {}, {}, where.file, where.line};
        if (line.front() == '\'' || line.front() == '"') {
            auto name = take_quoted(line, line.front());
            if (!name) return fail(where, "the name has no closing quote");
            entry.name = std::move(*name);
        } else {
            const auto* const end = std::ranges::find_if_not(line, [](char c) {
                return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') ||
                       std::string_view{"_.-*"}.find(c) != std::string_view::npos;
            });
            entry.name = std::string(line.begin(), end);
            line.remove_prefix(entry.name.size());
        }
        skip_blanks(line);
        // The message does not quote the line, which may be the second half of one with a password.
        if (entry.name.empty() || !line.starts_with('='))
            return fail(where, "the line is not in the format name = value",
                        "Put a name in single quotes if it contains characters other than letters, "
                        "digits, underscores, periods and hyphens.");
        if (section_.empty()) return fail(where, "the line precedes the first [section]");
        if (file_.entries.size() == ini_entries_max) return stop(where, "too many lines");
        entry.value = trimmed(line.substr(1));
        file_.entries.push_back(std::move(entry));
    }

    void fail(const place& where, std::string message, std::string hint = {})
    {
        file_.diagnostics.push_back(
            {severity::error, where.file, where.line, std::move(message), std::move(hint)});
        if (file_.diagnostics.size() >= diagnostics_max) is_stopped_ = true;
    }

    void stop(const place& where, std::string message)
    {
        if (!is_stopped_) fail(where, std::move(message));
        is_stopped_ = true;
    }

    const std::string& ini_path_;
    const file_source& source_;
    ini_file file_;
    std::string section_;
    std::size_t byte_count_ = 0;
    int file_count_ = 0;
    bool is_stopped_ = false;
};

}  // namespace

secret pool_passwd_field_of(std::string_view text)
{
    const auto kind = password_entry_of(text).kind;
    if (kind == password_kind::md5 || kind == password_kind::scram) return secret{text};
    auto field =
        fmt::format("TEXT{}", text);  // TEXT marks clear text, even one that begins with AES
    secret parsed{field};
    wipe(field);
    return parsed;
}

ini_file read_ini(const std::string& path, const file_source& source)
{
    return ini_reader{path, source}.read();
}

std::string path_beside(const std::string& file, std::string_view name)
{
    return (std::filesystem::path{file}.parent_path() / name).lexically_normal().string();
}

std::optional<std::vector<connection_option>> parse_connection_string(std::string_view text)
{
    std::vector<connection_option> parsed;
    for (skip_blanks(text); !text.empty(); skip_blanks(text)) {
        connection_option option;
        option.name = text.substr(0, text.find_first_of(" \t="));
        text.remove_prefix(option.name.size());
        skip_blanks(text);
        if (option.name.empty() || !text.starts_with('=')) return std::nullopt;
        text.remove_prefix(1);
        skip_blanks(text);
        if (text.starts_with('\'')) {
            auto value = take_quoted(text, '\'');
            if (!value) return std::nullopt;
            option.value = std::move(*value);
        } else {
            option.value = text.substr(0, text.find(' '));
            text.remove_prefix(option.value.size());
        }
        parsed.push_back(std::move(option));
    }
    return parsed;
}

userlist read_userlist(const std::string& name, std::string_view text)
{
    constexpr std::size_t user_bytes_max = 127;
    constexpr std::size_t secret_bytes_max = 2'047;  // as in PgBouncer
    userlist parsed;
    file_text lines(text);
    std::size_t number = 0;
    const auto warn = [&](std::string message, std::string hint = {}) {
        if (parsed.diagnostics.size() < diagnostics_max)
            parsed.diagnostics.push_back(
                {severity::warning, name, number, std::move(message), std::move(hint)});
    };
    if (lines.refusal()) warn(lines.refusal()->message, lines.refusal()->hint);
    while (const auto line = lines.next_line()) {
        ++number;
        auto rest = trimmed(*line);
        if (rest.empty() || rest.starts_with(';') || rest.starts_with('#')) continue;
        const auto user = rest.starts_with('"') ? take_quoted(rest, '"') : std::nullopt;
        rest.remove_prefix(std::min(rest.find('"'), rest.size()));
        auto password = user && !rest.empty() ? take_quoted(rest, '"') : std::nullopt;
        if (!password || user->empty()) {
            warn("the line is not in the format \"user\" \"secret\" and is ignored");
        } else if (has_control_character(*user) || has_control_character(*password)) {
            warn("the line contains a control character and is ignored");
        } else if (user->size() > user_bytes_max || password->size() > secret_bytes_max) {
            warn("the line is too long and is ignored");
        } else {
            parsed.names.push_back(*user);
            // No client can log in with an empty password.
            if (!password->empty())
                parsed.entries.push_back({*user, pool_passwd_field_of(*password)});
        }
        if (password) wipe(*password);
    }
    return parsed;
}

}  // namespace pgtorii::config
