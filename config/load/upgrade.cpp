#include "config/load/upgrade.hpp"

#include "config/text/file_text.hpp"
#include "config/text/lexer.hpp"
#include "config/text/text.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <ranges>
#include <utility>

namespace pgtorii::config {
namespace {

/// A line of the new file.
struct written_line {
    std::string text;
    std::string old{};  ///< The original line, if it has changed.
    std::string why{};  ///< The reason, if the line was removed or added.
};

class upgrader {
public:
    upgrader(const std::string& name, std::string_view bytes) : name_(name)
    {
        file_text text(bytes);
        while (const auto line = text.next_line()) lines_.push_back({std::string(*line)});
    }

    upgraded_config run()
    {
        // A line may need several steps: first its quotes, then its name.
        constexpr int rounds_max = 10;
        auto outcome = load_text(name_, joined());
        for (int round = 0; round < rounds_max && apply(outcome); ++round)
            outcome = load_text(name_, joined());
        upgraded_config upgraded{joined(), std::move(outcome.diagnostics)};
        if (upgraded.has_errors()) upgraded.text.clear();
        return upgraded;
    }

private:
    /// Applies the corrections that the diagnostics propose. Returns false if there was nothing to
    /// change.
    bool apply(const load_outcome& outcome)
    {
        bool has_changed = false;
        std::size_t last_line = 0;
        // Go backward, so that line numbers stay valid. Only one diagnostic per line is applied;
        // any other reappears in the next round if it still holds.
        for (const auto& entry : outcome.diagnostics | std::views::reverse) {
            if (entry.file != name_ || entry.line == 0 || entry.line == last_line || !entry.instead)
                continue;
            last_line = entry.line;
            replace(entry.line - 1, *entry.instead, entry.message);
            has_changed = true;
        }
        return disable_ssl_without_certificate(outcome.values) || has_changed;
    }

    void replace(std::size_t index, const std::vector<std::string>& settings,
                 const std::string& why)
    {
        const auto& before = lines_[index];
        const auto old = printable(trimmed(before.old.empty() ? before.text : before.old));
        std::vector<written_line> fresh;
        for (const auto& each : settings) fresh.push_back({each, old, fresh.empty() ? "" : why});
        if (fresh.empty()) fresh.push_back({{}, old, why});
        const auto at = lines_.erase(lines_.begin() + static_cast<std::ptrdiff_t>(index));
        lines_.insert(at, std::make_move_iterator(fresh.begin()),
                      std::make_move_iterator(fresh.end()));
    }

    /// With ssl = on and no certificate, Pgpool-II uses TLS only to the servers, whereas pgtorii
    /// would not start.
    bool disable_ssl_without_certificate(const settings& values)
    {
        if (!values.ssl || (!values.ssl_cert.empty() && !values.ssl_key.empty())) return false;
        std::vector<std::string> settings{"ssl = off"};
        if (values.backend_ssl_mode == server_tls::automatic)
            settings.emplace_back("backend_ssl_mode = prefer");
        const std::string why = "without a certificate, ssl = on meant TLS to servers only";
        for (std::size_t i = lines_.size(); i > 0; --i) {
            if (lexer(lines_[i - 1].text).next().text != "ssl") continue;
            if (lines_[i - 1].text == settings.front()) break;
            replace(i - 1, settings, why);
            return true;
        }
        // An included file sets ssl = on. Override it at the end, because the last line wins.
        for (const auto& each : settings) lines_.push_back({each, each, why});
        return true;
    }

    std::string joined() const
    {
        std::string text;
        for (const auto& each : lines_) {
            if (!each.why.empty() && each.text.empty())
                text += fmt::format("#{}  # {}\n", each.old, each.why);
            else if (!each.why.empty())
                text += fmt::format("{}  # {}\n", each.text, each.why);
            else if (!each.old.empty())
                text += fmt::format("{}  # was: {}\n", each.text, each.old);
            else
                text += each.text + '\n';
        }
        return text;
    }

    const std::string& name_;
    std::vector<written_line> lines_;
};

}  // namespace

upgraded_config upgrade_config(const std::string& name, std::string_view bytes)
{
    if (const auto refusal = file_text(bytes).refusal())
        return {{}, {{severity::error, name, 0, refusal->message, refusal->hint}}};
    return upgrader(name, bytes).run();
}

}  // namespace pgtorii::config
