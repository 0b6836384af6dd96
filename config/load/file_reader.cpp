#include "config/load/file_reader.hpp"

#include "config/load/former_settings.hpp"
#include "config/load/written_value.hpp"
#include "config/parameters/names.hpp"
#include "config/text/file_text.hpp"
#include "config/text/odd_character.hpp"
#include "config/text/text.hpp"
#include "core/base/ascii.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <memory>

namespace pgtorii::config {
namespace {

constexpr std::size_t bytes_max = 16 << 20;
constexpr std::size_t entries_max = 100'000;
constexpr int includes_max = 1'000;
constexpr int depth_max = 10;  // Pgpool-II's; the main file is 0

bool is_include_directive(std::string_view name)
{
    return name == "include" || name == "include_secrets";
}

/// The files of include_secrets take effect without a reload, so they hold only credentials.
bool is_allowed_among_secrets(std::string_view name)
{
    const auto* const row = find_named(name).row;
    if (row == nullptr) return !is_include_directive(name) && !is_former_name(name);
    return row->name.ends_with("_user") || row->name.ends_with("_password") ||
           row->name.ends_with("_token") || row->name.ends_with("_authkey");
}

bool is_known(std::string_view name)
{
    return is_include_directive(name) || find_named(name).row != nullptr || is_former_name(name);
}

/// Where a comment begins in `line`, or its length. Counts both kinds of quotes, since a value may
/// stand in the wrong ones.
std::size_t comment_begin(std::string_view line)
{
    for (std::size_t at = 0; at < line.size(); ++at) {
        if (line[at] == '#') return at;
        if (line[at] != '\'' && line[at] != '"') continue;
        const auto end = line.find(line[at], at + 1);
        if (end != line.npos) at = end;
    }
    return line.size();
}

/// The first odd character of a line that stands neither in single quotes nor in a comment.
std::optional<odd_character> find_odd_outside_quotes(std::string_view line)
{
    for (std::size_t at = 0; at < line.size() && line[at] != '#';) {
        const auto quote_end = line[at] == '\'' ? line.find('\'', at + 1) : line.npos;
        if (quote_end != line.npos) {
            at = quote_end + 1;
            continue;
        }
        const auto end = std::min(line.find_first_of("'#", at + 1), line.size());
        if (auto odd = find_odd_character(line.substr(at, end - at))) return odd;
        at = end;
    }
    return std::nullopt;
}

/// Begins with a place to be filled in by Jinja, Go, ERB or envsubst.
bool is_template(std::string_view text)
{
    constexpr std::array<std::string_view, 4> marks{"{{", "{%", "<%", "$"};
    return std::ranges::any_of(marks, [&](auto mark) { return text.starts_with(mark); });
}

constexpr const char* template_advice = "The file is a template. Replace its placeholders first.";

/// What a value that can't be guessed has to look like.
std::string hint_on_value(std::string_view name, std::string_view text)
{
    if (is_template(text)) return template_advice;
    const auto found = find_named(name);
    if (takes_text(name)) return "Put the value in single quotes.";
    const auto first = text.substr(0, text.find_first_of(" \t"));
    const bool may_have_unit = found.row->unit != unit::none && !first.empty();
    if (first.size() < text.size() && !may_have_unit && intended_value(name, first))
        return "If the text is a comment, put # before it.";
    settings scratch;
    const auto failure = assign(scratch, *found.row, 0, name, text);
    return failure ? failure->hint : "";
}

/// Without the backslash that continues a line in other languages.
std::string_view without_continuation(std::string_view line)
{
    line = trimmed(line);
    if (line.ends_with('\\')) line.remove_suffix(1);
    return trimmed(line);
}

/// What stands behind a name, without what its writer took for an equals sign.
std::string_view without_separator(std::string_view text)
{
    text = trimmed(text);
    for (const std::string_view mark : {"=>", ":=", "==", "=", ":", ";", ","}) {
        if (text.starts_with(mark)) return trimmed(text.substr(mark.size()));
    }
    return text;
}

/// The line as its writer has meant it, or nothing: "port: 9999", "port := 9999", "port;9999".
std::vector<std::string> plain_line(std::string_view line)
{
    const auto plain = with_plain_characters(line.substr(0, comment_begin(line)));
    const auto text = trimmed(plain);
    const auto name_end = std::min(text.find_first_of(" \t=:;,"), text.size());
    const auto name = text.substr(0, name_end);
    if (!is_known(name)) return {};
    const auto value = intended_value(name, without_separator(text.substr(name_end)));
    if (!value) return {};
    return {written_setting(name, *value)};
}

/// A line without what spreadsheets and shells put around a setting: quotes, or a word before it.
std::vector<std::string> plain_line_within(std::string_view line)
{
    if (line.size() > 1 && line.starts_with('"') && line.ends_with('"')) {
        std::string inner;
        for (std::size_t at = 1; at + 1 < line.size(); ++at) {
            inner += line[at];
            if (line[at] == '"' && line[at + 1] == '"') ++at;
        }
        if (trimmed(inner).starts_with('#')) return {inner};
        return plain_line(inner);
    }
    const auto first = line.substr(0, line.find_first_of(" \t"));
    const auto word = lower_case(first);
    if (word != "set" && word != "export") return {};
    return plain_line(trimmed(line.substr(first.size())));
}

/// Only the first word of a line that may hold a password, as those of pool_passwd do.
std::string shown_line(std::string_view line)
{
    const auto lower = lower_case(line);
    const auto first = line.substr(0, line.find_first_of(" \t=:"));
    const bool may_be_secret = lower.contains("passw") || lower.contains("authkey") ||
                               holds_secret(first, line) ||
                               (line.contains(':') && !is_known(first));
    return in_quotes(may_be_secret ? first : line);
}

/// For a line that is no setting.
diagnostic syntax_error(const std::string& file, std::size_t number, std::string_view line)
{
    diagnostic remark{severity::error, file, number,
                      fmt::format("syntax error at {}", shown_line(line)),
                      "The expected format is: name = value."};
    for (const std::string_view mark : {"//", "--", ";", "/*"}) {
        if (line.starts_with(mark)) remark.hint = "A comment begins with #.";
    }
    if (is_template(line)) remark.hint = template_advice;
    auto meant = plain_line(line);
    if (meant.empty()) meant = plain_line_within(line);
    const bool is_empty_row = line.find_first_not_of("\";,\t ") == line.npos;  // of a spreadsheet
    if (meant.empty() && !is_empty_row) return remark;
    remark.hint.clear();
    remark.instead = std::move(meant);
    return remark;
}

/// Whether the first line that counts is one of pool_hba.conf, or of the files with passwords,
/// which no remark may show.
std::optional<problem> other_file(file_text lines)
{
    constexpr std::string_view advice = "Specify the path of pgpool.conf instead.";
    auto line = trimmed(lines.next_line().value_or("#"));
    while ((line.empty() || line.starts_with('#')) && !lines.rest().empty())
        line = trimmed(lines.next_line().value_or(""));
    const auto first = line.substr(0, line.find_first_of(" \t"));
    const auto second = trimmed(line.substr(first.size()));
    const bool has_more_words = second.find_first_of(" \t") != second.npos;
    if ((first == "local" || first.starts_with("host")) && !is_known(first) && has_more_words &&
        !second.starts_with('='))
        return problem{"the file is a pool_hba.conf", std::string(advice)};
    const auto colon = line.find(':');
    const auto secret = colon == line.npos ? std::string_view{} : line.substr(colon + 1);
    constexpr std::size_t hash_digits = 32;
    const bool is_hash = secret.size() == hash_digits &&
                         secret.find_first_not_of("0123456789abcdefABCDEF") == secret.npos;
    if (is_hash || (secret.starts_with("md5") && secret.size() == hash_digits + 3) ||
        secret.starts_with("AES") || secret.starts_with("TEXT") || secret.starts_with("SCRAM-"))
        return problem{"the file is a pool_passwd or pcp.conf", std::string(advice)};
    return std::nullopt;
}

}  // namespace

/// A setting on its way from tokens to an entry.
struct file_reader::setting {
    lexer& input;
    const std::string& file;
    const token& name;
    token given;
    bool has_equals = false;

    /// The rest of the line from the value on, without a comment.
    std::string_view text() const
    {
        const auto line = input.rest_of_line(name.begin);
        return without_separator(line.substr(0, comment_begin(line)).substr(name.text.size()));
    }

    /// A value in quotes that ends on a later line, joined; `input` is on that line then. Nullopt
    /// if there is none: a setting, a comment or an empty line says that just the quote was
    /// forgotten.
    std::optional<std::string> take_whole_value()
    {
        if (given.kind != token_kind::unterminated) return std::nullopt;
        constexpr int lines_max = 100;
        std::string whole(without_continuation(input.rest_of_line(given.begin).substr(1)));
        auto ahead = input;
        for (int i = 0; i < lines_max; ++i) {
            ahead.skip_line();
            const auto first = ahead.next();
            if (first.kind == token_kind::newline || first.kind == token_kind::end) break;
            const auto line = ahead.rest_of_line(first.begin);
            if (is_known(first.text) || lexer(ahead).next().kind == token_kind::equals) break;
            const auto end = line.find('\'');
            whole += fmt::format(" {}", without_continuation(line.substr(0, end)));
            if (end == line.npos) continue;
            input = ahead;
            return std::string(trimmed(whole));
        }
        return std::nullopt;
    }
};

void file_reader::read_main(const std::string& path)
{
    std::string bytes;
    const int failure = load_bytes(path, bytes);
    if (failure == 0) return read_text(path, bytes);
    report({failure == ENOENT ? severity::warning : severity::error,
            path,
            0,
            fmt::format("could not open configuration file {}: {}", in_quotes(path),
                        std::strerror(failure)),
            {}});
}

void file_reader::read_text(const std::string& name, std::string_view bytes, int depth)
{
    texts_[name] = bytes;
    const file_text content(bytes);
    const auto refusal = content.refusal() ? content.refusal() : other_file(content);
    if (refusal) return report({severity::error, name, 0, refusal->message, refusal->hint});
    auto text = content.rest();
    std::string with_newlines;
    if (content.line_end() != '\n') {
        with_newlines = text;
        std::ranges::replace(with_newlines, content.line_end(), '\n');
        text = with_newlines;
    }
    lexer input(text);
    while (!is_stopped_) {
        const token first = input.next();
        if (first.kind == token_kind::end) return;
        if (first.kind == token_kind::newline) continue;
        if (!is_line_plain(input, name, first)) {
            input.skip_line();
        } else if (first.kind == token_kind::name) {
            read_setting(input, name, first, depth);
        } else {
            report(syntax_error(name, first.line, input.rest_of_line(first.begin)));
            input.skip_line();
        }
    }
}

/// A curly quote would become a part of the value, and a no-break space a part of the name.
bool file_reader::is_line_plain(const lexer& input, const std::string& file, const token& first)
{
    const auto line = input.rest_of_line(first.begin);
    const auto odd = find_odd_outside_quotes(line);
    if (!odd) return true;
    const auto meant = plain_line(line);
    diagnostic remark{severity::error, file, first.line,
                      fmt::format("the line contains {} instead of an ASCII character", odd->name),
                      meant.empty() ? "Retype the line in a plain text editor." : ""};
    if (!meant.empty()) remark.instead = meant;
    report(std::move(remark));
    return false;
}

void file_reader::read_setting(lexer& input, const std::string& file, const token& name, int depth)
{
    if (secret_files_.contains(file) && !is_allowed_among_secrets(name.text)) {
        report({severity::error, file, name.line,
                fmt::format("{} is not allowed in a file of include_secrets", in_quotes(name.text)),
                "Such a file can set only users, passwords, tokens and authentication keys."});
        return input.skip_line();
    }
    setting read{input, file, name, input.next()};
    read.has_equals = read.given.kind == token_kind::equals;
    if (read.has_equals) read.given = input.next();
    if (read.given.kind == token_kind::newline || read.given.kind == token_kind::end) {
        // Old samples leave some values empty; such a name has no effect anyway.
        if (is_former_name(name.text)) return add_entry(read, "");
        return report(
            {severity::error, file, name.line, fmt::format("{} has no value", in_quotes(name.text)),
             takes_text(name.text)
                 ? fmt::format("For an empty string, write {} = ''.", printable(name.text))
                 : "Write a value after the name, or delete the line."});
    }
    if (const auto wrong = complaint_of(read)) {
        if (const auto meant = judge(read, *wrong)) add_entry(read, *meant);
        return input.skip_line();
    }
    if (is_include_directive(name.text))
        return include(file, read.given, depth, name.text != "include");
    add_entry(read, read.given.text);
}

void file_reader::add_entry(const setting& read, const std::string& value)
{
    if (entries_.size() == entries_max)
        return stop(read.file, read.name.line,
                    fmt::format("too many settings (limit {})", entries_max));
    const bool shares_line = is_on_line_of_last(read.file, read.name.line);
    if (shares_line) entries_.back().shares_line = true;
    entries_.push_back({read.name.text, value, read.file, read.name.line, shares_line});
}

bool file_reader::is_on_line_of_last(const std::string& file, std::size_t line) const
{
    return !entries_.empty() && entries_.back().line == line && entries_.back().file == file;
}

/// What is wrong with a value by the grammar, or nullopt. Pgpool-II takes the next token as the
/// value and the rest of the line as more settings, so `2 min` is 2. Only what is clearly a second
/// setting may follow.
std::optional<std::string> file_reader::complaint_of(const setting& read)
{
    const auto name = in_quotes(read.name.text);
    const auto kind = read.given.kind;
    if (kind == token_kind::unterminated)
        return fmt::format("the value of {} has no closing quote", name);
    if (kind == token_kind::equals || kind == token_kind::stray)
        return fmt::format(
            "unexpected {} at the start of the value of {}",
            holds_secret(read.name.text, read.text()) ? "text" : in_quotes(read.given.text), name);
    lexer ahead = read.input;
    const token next = ahead.next();
    if (next.kind == token_kind::newline || next.kind == token_kind::end) return std::nullopt;
    if (next.kind == token_kind::name &&
        (is_known(next.text) || ahead.next().kind == token_kind::equals))
        return std::nullopt;
    return fmt::format("unexpected {} after the value of {}",
                       holds_secret(read.name.text, read.text())
                           ? "text"
                           : in_quotes(read.input.rest_of_line(next.begin)),
                       name);
}

/// Tells what is wrong with a setting and what to write instead. Returns the value that was meant
/// if Pgpool-II reads just that one.
std::optional<std::string> file_reader::judge(setting& read, const std::string& wrong)
{
    const auto& name = read.name.text;
    if (!read.has_equals && !is_known(name)) {
        report(syntax_error(read.file, read.name.line, read.input.rest_of_line(read.name.begin)));
        return std::nullopt;
    }
    const auto text = read.text();
    diagnostic remark{severity::error, read.file, read.name.line, wrong, {}};
    auto meant = intended_value(name, text);
    // In a text, # may belong to the value.
    if (!meant && read.given.kind == token_kind::unterminated &&
        (!takes_text(name) || read.input.rest_of_line(read.given.begin).find('#') == text.npos))
        meant = intended_value(name, fmt::format("{}'", text));
    if (is_template(text)) meant.reset();
    const bool is_taken = meant && is_read_as_intended(name, text, *meant);
    if (is_taken) {
        remark.level = severity::warning;
        remark.message =
            fmt::format("the value of {} is interpreted as {}", in_quotes(name), in_quotes(*meant));
    }
    if (const auto whole = read.take_whole_value()) {
        remark.message = fmt::format("the value of {} continues on the next line", in_quotes(name));
        remark.hint = fmt::format("Write it on one line{}",
                                  holds_secret(name, *whole)
                                      ? "."
                                      : ": " + printable(written_setting(name, *whole)) + ".");
    } else if (meant) {
        const auto line = written_setting(name, *meant);
        remark.instead = std::vector{line};
        if (*meant == text && line.ends_with('\'') && !holds_secret(name, text))
            remark.hint = fmt::format("Put the value in single quotes: {}.", printable(line));
    } else if (read.given.kind == token_kind::unterminated) {
        remark.hint = "A quoted value must end on the same line. Write '' for a quote inside it.";
    } else if (read.given.kind == token_kind::quoted) {
        remark.hint = "Only a comment may follow the closing quote.";
    } else {
        remark.hint = hint_on_value(name, text);
    }
    report(std::move(remark));
    return is_taken ? meant : std::nullopt;
}

void file_reader::include(const std::string& file, const token& given, int depth, bool has_secrets)
{
    if (depth >= depth_max)
        return stop(file, given.line,
                    fmt::format("could not include {}: maximum nesting depth ({}) exceeded",
                                in_quotes(given.text), depth_max));
    if (++include_count_ > includes_max)
        return stop(file, given.line,
                    fmt::format("too many included files (limit {})", includes_max));
    std::filesystem::path path(given.text);
    if (path.is_relative()) path = std::filesystem::path(file).parent_path() / path;
    std::string bytes;
    const int failure = load_bytes(path.string(), bytes);
    if (failure == 0 && has_secrets) secret_files_.insert(path.string());
    if (failure == 0) return read_text(path.string(), bytes, depth + 1);
    report({severity::error, file, given.line,
            fmt::format("could not open included file {}: {}", in_quotes(path.string()),
                        std::strerror(failure)),
            "A relative path starts at the directory of the including file. Wildcards and "
            "directories are not supported."});
}

/// Appends a file to `bytes`. Gives 0 or an errno value.
int file_reader::load_bytes(const std::string& path, std::string& bytes)
{
    if (const auto kept = kept_.find(path); kept != kept_.end()) {
        bytes += kept->second;
        return 0;
    }
    const std::unique_ptr<std::FILE, int (*)(std::FILE*)> file(std::fopen(path.c_str(), "rbe"),
                                                               &std::fclose);
    if (!file) return errno;
    std::array<char, 65536> block{};
    for (std::size_t count = block.size(); count == block.size();) {
        count = std::fread(block.data(), 1, block.size(), file.get());
        bytes.append(block.data(), count);
        bytes_read_ += count;
        if (bytes_read_ > bytes_max) return EFBIG;
    }
    return std::ferror(file.get()) == 0 ? 0 : errno;  // a directory opens, and fails to be read
}

void file_reader::report(diagnostic remark)
{
    if (is_stopped_) return;
    // What stands before it on the line would be lost.
    if (remark.instead && is_on_line_of_last(remark.file, remark.line)) {
        if (remark.hint.empty()) remark.hint = advice_to_write(*remark.instead);
        remark.instead.reset();
    }
    diagnostics_.push_back(std::move(remark));
    if (diagnostics_.size() < diagnostics_max) return;
    const auto& last = diagnostics_.back();
    stop(last.file, last.line, "too many diagnostics: the rest of the file is skipped");
}

void file_reader::stop(const std::string& file, std::size_t line, std::string message)
{
    if (!is_stopped_) diagnostics_.push_back({severity::error, file, line, std::move(message), {}});
    is_stopped_ = true;
}

}  // namespace pgtorii::config
