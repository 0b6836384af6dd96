#include "config/load/load.hpp"

#include "config/load/config_file.hpp"
#include "config/load/cross_checks.hpp"
#include "config/load/file_reader.hpp"
#include "config/load/former_settings.hpp"
#include "config/load/written_value.hpp"
#include "config/parameters/names.hpp"
#include "config/text/odd_character.hpp"
#include "config/text/secret.hpp"
#include "config/text/text.hpp"
#include "core/base/ascii.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <filesystem>
#include <tuple>
#include <unordered_map>

namespace pgtorii::config {
namespace {

/// Words that Pgpool-II takes for "on", as it does all that it doesn't know, and that mean it.
bool means_on(std::string_view value)
{
    const auto lower = lower_case(value);
    return lower == "all" || lower == "enable" || lower == "enabled";
}

std::string without_points(std::string text)
{
    std::erase(text, '.');
    return text;
}

std::string_view name_of(severity level)
{
    switch (level) {
    case severity::notice: return "notice";
    case severity::warning: return "warning";
    case severity::error: return "error";
    }
    return "";
}

/// Makes settings out of the entries of a file.
class entry_applier {
public:
    explicit entry_applier(std::vector<diagnostic> found)
    {
        outcome_.diagnostics = std::move(found);
    }

    load_outcome apply(const std::string& file, const std::vector<file_entry>& entries)
    {
        const former_settings former(entries);
        std::vector<std::pair<const file_entry*, successor>> of_older_versions;
        for (const auto& entry : entries) {
            if (outcome_.diagnostics.size() + of_older_versions.size() >= diagnostics_max) {
                report(severity::error, entry,
                       {"too many diagnostics: the rest of the file is skipped", {}});
                return std::move(outcome_);
            }
            if (auto today = former.successor_of(entry))
                of_older_versions.emplace_back(&entry, std::move(*today));
            else
                apply(entry);
        }
        // They fill gaps, wherever they stand.
        for (const auto& [entry, today] : of_older_versions) apply(*entry, today);
        finish_backends();
        finish(outcome_.values.watchdog_nodes, &watchdog_node::wd_port);
        finish(outcome_.values.heartbeats, &heartbeat::heartbeat_port);
        warn_of_repeated();
        warn_of_ineffective();
        for (const auto& found : cross_check(outcome_.values)) {
            const auto blamed = places_.find(found.parameter);
            const file_entry whole_file{{}, {}, file, 0};
            report(found.level, blamed == places_.end() ? whole_file : *blamed->second, found.what);
        }
        for (const auto& [name, entry] : places_)
            outcome_.places.emplace(name, setting_place{entry->file, entry->line});
        return std::move(outcome_);
    }

private:
    void apply(const file_entry& entry)
    {
        const auto found = find_named(entry.name);
        if (found.row == nullptr)
            return report(severity::warning, entry,
                          {fmt::format("{}{}", unknown_parameter_message, in_quotes(entry.name)),
                           advice_on_unknown(entry.name)});
        if (!found.failure.message.empty()) return report(severity::error, entry, found.failure);
        const auto& row = *found.row;
        if (!row.alias_of.empty()) {
            std::vector<std::string> today;
            if (!entry.value.empty()) today.push_back(written_setting(row.alias_of, entry.value));
            report(severity::warning, entry,
                   {fmt::format("\"{}\" is an old name of \"{}\"", row.name, row.alias_of), {}},
                   std::move(today));
            if (entry.value.empty()) return;  // as Pgpool-II takes an empty logdir
        }
        const auto name = indexed_name(row, found.index);
        auto value = entry.value;
        if (row.kind == kind::boolean && means_on(value)) {
            report(severity::warning, entry,
                   {fmt::format("{} is interpreted as on", in_quotes(value)), {}},
                   std::vector{written_setting(name, "on")});
            value = "on";
        }
        if (row.kind == kind::integer && is_ambiguous_number(value))
            return report(severity::error, entry,
                          {fmt::format("{} may mean {} or {}", in_quotes(value),
                                       value.substr(0, value.find('.')), without_points(value)),
                           "Write an integer without a decimal point or separators."});
        if (auto failure = assign(outcome_.values, row, found.index, name, value))
            return refuse(entry, *failure);
        warn_of_odd_character(row, entry);
        const auto before = places_.find(name);
        if (before != places_.end() && before->second->name == entry.name &&
            before->second->file == entry.file)
            repeated_.push_back({before->second, &entry});
        places_[name] = &entry;
    }

    /// A setting of an older version: what stands for it today counts.
    void apply(const file_entry& entry, const successor& today)
    {
        std::vector<std::string> lines;
        for (const auto& [name, value] : today.settings) {
            lines.push_back(written_setting(name, value));
            const auto found = find_named(name);
            const bool is_valid = found.row != nullptr && found.failure.message.empty();
            const auto failure = is_valid
                                     ? assign(outcome_.values, *found.row, found.index, name, value)
                                     : std::optional{found.failure};
            if (failure) {
                // Samples have such lines for the watchdog, which is off.
                const bool is_needed = found.row == nullptr || found.row->slots == slots::none ||
                                       found.row->slots == slots::backends ||
                                       outcome_.values.use_watchdog;
                if (is_needed) return report(severity::error, entry, *failure);
                return report(severity::warning, entry, *failure, std::vector<std::string>{});
            }
            places_[name] = &entry;
        }
        std::optional<std::vector<std::string>> instead;
        if (today.level != severity::error) instead = std::move(lines);
        report(today.level, entry, {today.message, today.hint}, std::move(instead));
    }

    /// Says what to write where the value that was meant is clear.
    void refuse(const file_entry& entry, problem failure)
    {
        const auto meant = intended_value(entry.name, entry.value);
        if (!meant) return report(severity::error, entry, failure);
        report(severity::error, entry, {failure.message, {}},
               std::vector{written_setting(entry.name, *meant)});
    }

    /// One that can't be seen is rarely meant to be in a value.
    void warn_of_odd_character(const parameter& row, const file_entry& entry)
    {
        if (!is_utf8(entry.value))
            report(severity::warning, entry,
                   {fmt::format("the value of {} is not valid UTF-8", in_quotes(entry.name)),
                    "Save the file as UTF-8, unless names on the servers use another encoding."});
        const auto odd = find_odd_character(entry.value);
        if (!odd || !odd->is_blank || (row.kind != kind::text && row.kind != kind::text_list))
            return;
        report(severity::warning, entry,
               {fmt::format("the value of {} contains {}", in_quotes(entry.name), odd->name),
                "If this is unintended, retype the value."});
    }

    void warn_of_repeated()
    {
        constexpr std::size_t told_max = 20;  // two whole files in one are no reason to refuse them
        for (std::size_t i = 0; i < std::min(repeated_.size(), told_max); ++i) {
            const auto& [first, last] = repeated_[i];
            report(severity::warning, *last,
                   {fmt::format("{} is also set in line {}: this line overrides it",
                                in_quotes(last->name), first->line),
                    "Delete one of them."});
        }
        if (repeated_.size() > told_max)
            report(severity::warning, *repeated_[told_max].last,
                   {fmt::format("{} more lines override earlier settings",
                                repeated_.size() - told_max),
                    {}});
    }

    void finish_backends()
    {
        auto& values = outcome_.values;
        for (std::size_t i = 0; i < values.backends.size(); ++i) {
            if (values.backends[i].backend_port != 0 || values.backends[i].backend_hostname.empty())
                continue;
            if (outcome_.has_errors()) break;  // the line of the port may be one of them
            report(severity::warning, *places_.at(fmt::format("backend_hostname{}", i)),
                   {fmt::format("backend {} is ignored because it has no port", i),
                    fmt::format("Set backend_port{} too.", i)});
        }
        finish(values.backends, &backend::backend_port);
        for (auto& node : values.backends) {
            if (node.configured && node.backend_hostname.empty())
                node.backend_hostname = socket_directory;
        }
        // What the file does not say for a node, the parameter without index says.
        for_each_parameter([&](const section&, const parameter& row) {
            const auto* base = row.slots == slots::backends ? find_plain(row.name) : nullptr;
            if (base == nullptr) return;
            for (std::size_t i = 0; i < values.backends.size(); ++i) {
                if (!places_.contains(indexed_name(row, i)))
                    row.set(values, i, row, base->get(values, 0));
            }
        });
    }

    /// Marks the slots that exist, and drops those behind the last of them that tell nothing.
    template <class Slot>
    static void finish(std::vector<Slot>& slots, int Slot::* port)
    {
        for (auto& slot : slots) slot.configured = slot.*port != 0;
        while (!slots.empty() && !slots.back().configured) slots.pop_back();
    }

    /// Warns of each parameter that has no effect here, unless its value is the default.
    void warn_of_ineffective()
    {
        for_each_parameter([this](const section&, const parameter& row) {
            if (row.instead.empty()) return;
            for (std::size_t i = 0; i < slot_count(outcome_.values, row); ++i) {
                const auto name = indexed_name(row, i);
                const auto place = places_.find(name);
                if (place == places_.end() ||
                    to_text(row, row.get(outcome_.values, i)) == row.default_text)
                    continue;
                report(severity::warning, *place->second,
                       {fmt::format("\"{}\" has no effect: {}", name, row.instead), {}});
                outcome_.diagnostics.back().ineffective = name;
            }
        });
    }

    void report(severity level, const file_entry& entry, const problem& what,
                std::optional<std::vector<std::string>> instead = std::nullopt)
    {
        diagnostic remark{level,        entry.file, entry.line,
                          what.message, what.hint,  std::move(instead)};
        if (entry.shares_line && remark.instead) {
            if (remark.hint.empty()) remark.hint = advice_to_write(*remark.instead);
            remark.instead.reset();
        }
        outcome_.diagnostics.push_back(std::move(remark));
    }

    struct repetition {
        const file_entry* first;
        const file_entry* last;
    };

    load_outcome outcome_;
    std::vector<repetition> repeated_;
    std::unordered_map<std::string, const file_entry*> places_;  // by name with index: last setting
};

load_outcome finish_load(const std::string& file, file_reader& reader)
{
    auto outcome = entry_applier(std::move(reader.diagnostics())).apply(file, reader.entries());
    sort_by_place(outcome.diagnostics, file);
    outcome.values.config_directory = std::filesystem::path{file}.parent_path();
    return outcome;
}

}  // namespace

std::string to_text(const diagnostic& remark)
{
    auto text = printable(remark.file) + ": ";
    if (remark.line > 0) text.insert(text.size() - 1, fmt::format("{}:", remark.line));
    text += fmt::format("{}: {}", name_of(remark.level), remark.message);
    const auto hint =
        remark.hint.empty() && remark.instead ? advice_to_write(*remark.instead) : remark.hint;
    if (!hint.empty()) text += fmt::format("; hint: {}", hint);
    return without_passwords(text);
}

diagnostic without_commands(diagnostic remark)
{
    if (remark.line == 0) return remark;
    const auto text = to_text(remark);
    // A message about the syntax may quote the line, whose name may be misspelled. A hint may give
    // the corrected line.
    bool may_quote = remark.message.starts_with("syntax error");
    constexpr std::string_view before_name = "the value of \"";
    if (const auto at = text.find(before_name); at != std::string::npos) {
        const auto rest = std::string_view{text}.substr(at + before_name.size());
        const auto* const row = find_named(rest.substr(0, rest.find('"'))).row;
        may_quote |= row == nullptr || row->rights == rights::seen_by_administrators;
    }
    for_each_parameter([&](const section&, const parameter& row) {
        may_quote |= row.rights == rights::seen_by_administrators &&
                     text.contains(fmt::format("{} = ", row.name));
    });
    if (!may_quote) return remark;
    return {remark.level, std::move(remark.file), remark.line,
            "the line is not written as expected", "Run pgtorii --check-config."};
}

void sort_by_place(std::vector<diagnostic>& remarks, const std::string& main_file)
{
    std::unordered_map<std::string, std::size_t> files{{main_file, 0}};
    for (const auto& each : remarks) files.emplace(each.file, files.size());
    std::vector<std::tuple<std::size_t, std::size_t, std::size_t>> places;
    for (std::size_t i = 0; i < remarks.size(); ++i)
        // Line 0 wraps around to the end.
        places.emplace_back(files.at(remarks[i].file), remarks[i].line - 1, i);
    std::ranges::sort(places);
    std::vector<diagnostic> sorted;
    for (const auto& [file, line, index] : places) sorted.push_back(std::move(remarks[index]));
    remarks = std::move(sorted);
}

bool any_error(const std::vector<diagnostic>& diagnostics)
{
    return std::ranges::contains(diagnostics, severity::error, &diagnostic::level);
}

config_file read_config_file(const std::string& path)
{
    file_reader reader;
    reader.read_main(path);
    return {path, finish_load(path, reader), std::move(reader.texts()), reader.secret_files()};
}

config_file reread_secret_files(const config_file& earlier)
{
    auto kept = earlier.texts;
    for (const auto& path : earlier.secret_files) kept.erase(path);
    file_reader reader{std::move(kept)};
    reader.read_main(earlier.path);
    return {earlier.path, finish_load(earlier.path, reader), std::move(reader.texts()),
            reader.secret_files()};
}

load_outcome load_file(const std::string& path)
{
    return read_config_file(path).loaded;
}

load_outcome load_text(const std::string& name, std::string_view text)
{
    file_reader reader;
    reader.read_text(name, text);
    return finish_load(name, reader);
}

check_report report_of(const load_outcome& outcome, const std::string& path)
{
    check_report report;
    for (const auto& remark : outcome.diagnostics) report.text += to_text(remark) + '\n';
    const auto count = [&](severity level) {
        return std::count_if(outcome.diagnostics.begin(), outcome.diagnostics.end(),
                             [&](const diagnostic& each) { return each.level == level; });
    };
    report.text +=
        fmt::format("{}: {} errors, {} warnings, {} notices\n", path, count(severity::error),
                    count(severity::warning), count(severity::notice));
    report.exit_status = outcome.has_errors() ? 1 : 0;
    return report;
}

}  // namespace pgtorii::config
