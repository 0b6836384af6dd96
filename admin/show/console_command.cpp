#include "admin/show/console_command.hpp"

#include "core/base/ascii.hpp"

#include <algorithm>

namespace pgtorii::admin {

namespace {

/// Takes the parts of a console command from the front of its text.
class command_reader {
public:
    explicit command_reader(std::string_view text) : rest_(text) { skip(0); }

    bool is_at_end() const { return rest_.find_first_not_of(" \t\r\n;") == std::string_view::npos; }

    bool take_sign(char sign)
    {
        if (!rest_.starts_with(sign)) return false;
        skip(1);
        return true;
    }

    /// Takes a word up to one of `ends`, or a text in one of `quotes`, which is doubled inside it.
    std::optional<std::string> take(std::string_view quotes, std::string_view ends = " \t\r\n;")
    {
        if (rest_.empty()) return std::nullopt;
        if (quotes.contains(rest_.front())) return take_quoted();
        const std::string word{rest_.substr(0, rest_.find_first_of(ends))};
        skip(word.size());
        return word.empty() ? std::nullopt : std::optional{word};
    }

private:
    std::optional<std::string> take_quoted()
    {
        const char quote = rest_.front();
        std::string text;
        for (std::size_t i = 1; i < rest_.size(); ++i) {
            if (rest_[i] == quote && (++i == rest_.size() || rest_[i] != quote)) {
                skip(i);
                return text;
            }
            text += rest_[i];
        }
        return std::nullopt;
    }

    void skip(std::size_t count)
    {
        rest_.remove_prefix(std::min(rest_.find_first_not_of(" \t\r\n", count), rest_.size()));
    }

    std::string_view rest_;
};

}  // namespace

std::optional<console_command> parse_console_command(std::string_view text)
{
    command_reader reader{text};
    const auto keyword = lower_case(reader.take("").value_or(""));
    if (keyword.empty()) return std::nullopt;
    if (keyword == "set") {
        const auto name = reader.take("\"", " \t\r\n;=");
        if (!name || (!reader.take_sign('=') && lower_case(reader.take("").value_or("")) != "to"))
            return std::nullopt;
        const auto value = reader.take("\"'");
        if (!value || !reader.is_at_end()) return std::nullopt;
        return console_command{.keyword = keyword, .argument = *name, .value = *value};
    }
    if (reader.is_at_end()) return console_command{.keyword = keyword};
    // An empty name would stand for all databases.
    const auto argument = reader.take("\"").value_or("");
    if (argument.empty() || !reader.is_at_end()) return std::nullopt;
    return console_command{.keyword = keyword, .argument = argument};
}

}  // namespace pgtorii::admin
