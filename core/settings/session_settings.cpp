#include "core/settings/session_settings.hpp"

#include "core/base/ascii.hpp"
#include "core/settings/date_style.hpp"
#include "core/settings/setting_kinds.hpp"
#include "routing/sql/builtin_names.hpp"
#include "routing/sql/lexer.hpp"
#include "routing/sql/set_config.hpp"
#include "routing/sql/text_outline.hpp"

#include <algorithm>
#include <utility>

namespace pgtorii::core {

using routing::setting_change;
using routing::statement_kind;

namespace {

/// Applications tag statements with comments, which would make equal settings look different.
std::string_view without_outer_comments(std::string_view sql)
{
    routing::lexer tokens{sql};
    const auto first = tokens.next().text;
    auto last = first;
    for (auto each = tokens.next(); each.kind != routing::token_kind::end; each = tokens.next()) {
        if (each.text != ";") last = each.text;
    }
    return tokens.has_comment() ? std::string_view{first.begin(), last.end()} : sql;
}

/// A replay cannot put a detour around a statement that itself changes the lexical settings. The
/// values of those are plain words, so only comments can depend on them.
std::string without_dependence(std::string sql)
{
    if (depends_on_lexical_settings(sql)) routing::blank_comments(sql);
    return sql;
}

/// PostgreSQL still accepts two obsolete names.
std::string unaliased(const std::string& name)
{
    if (name == "sort_mem") return "work_mem";
    return name == "vacuum_mem" ? "maintenance_work_mem" : name;
}

}  // namespace

void session_settings::completed(const routing::statement_facts& facts, std::string_view text,
                                 bool in_transaction,
                                 const std::optional<settings_by_name_ptr>& read_under)
{
    switch (facts.kind) {
    case statement_kind::savepoint: note_savepoint(facts.name); return;
    case statement_kind::release_savepoint: leave_savepoint(facts.name, true); return;
    case statement_kind::rollback_to_savepoint: leave_savepoint(facts.name, false); return;
    default: break;
    }
    if (facts.change == setting_change::none || routing::is_set_by_select(facts)) return;
    const auto sql =
        facts.is_from_current ? std::nullopt : std::optional{without_outer_comments(text)};
    note_change(facts.change, unaliased(facts.name), sql, facts.value, in_transaction, read_under);
}

void session_settings::assigned(const routing::assignment& made,
                                const std::optional<settings_by_name_ptr>& read_under)
{
    const auto count_before = change_count_;
    note_change(made.change, unaliased(made.name), made.sql, made.date_style, true, read_under);
    if (change_count_ != count_before)
        record_->uncommitted.back().is_call = !affects_parsing(made.name);
}

/// `text` is nullopt if no statement can repeat the change.
void session_settings::note_change(setting_change kind, const std::string& name,
                                   std::optional<std::string_view> text, std::string_view style,
                                   bool in_transaction,
                                   const std::optional<settings_by_name_ptr>& read_under)
{
    // Servers report it, and it is brought by what they report.
    if (name == "application_name") return;
    if (text && (name == "idle_session_timeout" || name == "idle_in_transaction_session_timeout"))
        keepalive_.note_timeout(*text);
    // transaction_read_only and its like are over with the transaction, too.
    const bool is_local = kind == setting_change::set_local ||
                          (kind == setting_change::set && routing::is_transaction_setting(name));
    if (is_local && !in_transaction) return;
    if (!text || text->size() > text_bytes_max) {
        if (is_local && (!text || name.contains('.')))
            is_overfull_ = true;
        else
            is_certain_ = false;
        return;
    }
    // A local setting is replayed only within its transaction, in order.
    change made{is_local ? setting_change::set_local : kind,
                name,
                {.sql = std::string{*text}},
                is_local ? nullptr : origin_of(name)};
    auto& sql = made.statement.sql;
    if (name == "datestyle" && kind != setting_change::reset) {
        sql = complete_date_style(style, statement_now(name).sql, is_local);
    } else if (kind == setting_change::reset_all || is_lexical_setting(name)) {
        sql = without_dependence(std::move(sql));
    } else {
        made.statement.read_under =
            with_lexical_settings({}, sql, read_under ? *read_under : text_settings_now());
    }
    if (in_transaction && kind != setting_change::discard_all) {
        if (kind == setting_change::reset_all || affects_parsing(name))
            text_settings_are_known_ = false;
        note_uncommitted(std::move(made));
        return;
    }
    apply(made);
}

const session_settings::record& session_settings::kept() const
{
    static const record nothing;
    return record_ ? *record_ : nothing;
}

session_settings::record& session_settings::changeable()
{
    if (!record_) record_ = std::make_unique<record>();
    return *record_;
}

/// Programs set one for each of a million rows: only those between settings matter.
void session_settings::note_savepoint(const std::string& name)
{
    has_savepoint_ = true;
    if (kept().uncommitted.empty()) return;
    auto& last = record_->uncommitted.back();
    if (last.kind == setting_change::none && last.name == name) {
        ++last.times;
    } else {
        note_uncommitted({setting_change::none, name, {}, {}});
    }
}

void session_settings::note_uncommitted(change&& made)
{
    auto& changes = changeable().uncommitted;
    if (moves_names(made)) namespace_.reset();
    forget_earlier(made);
    if (changes.size() >= entry_count_max) {
        is_overfull_ = true;
        const bool is_over =
            made.kind == setting_change::none ||
            (made.kind == setting_change::set_local && !affects_parsing(made.name) &&
             !routing::is_namespace_setting(made.name));
        has_lost_any_ |= !is_over;
        return;
    }
    made.number = ++change_count_;
    changes.push_back(std::move(made));
}

/// A transaction may make the same setting for each of many tenants: the last one counts, unless a
/// savepoint can bring the one before it back, or something was set where that had led.
void session_settings::forget_earlier(const change& made)
{
    if (made.kind == setting_change::none || made.kind == setting_change::reset_all ||
        is_identity_setting(made.name) || made.name == characteristics) {
        return;
    }
    auto& changes = record_->uncommitted;
    for (auto at = changes.size(); at > 0; --at) {
        const auto& each = changes[at - 1];
        if (each.kind == setting_change::none || each.kind == setting_change::reset_all) return;
        if (made.name == "search_path" && each.name == text_search_setting) return;
        if (depends_on(each.statement.sql, made.name)) return;
        if (each.name != made.name) continue;
        const bool is_local = each.kind == setting_change::set_local;
        if (made.kind == setting_change::set_local && !is_local) return;
        changes.erase(changes.begin() + static_cast<std::ptrdiff_t>(at - 1));
        if (!is_local) return;
    }
}

bool session_settings::record_has_uncommitted() const
{
    return std::ranges::any_of(
        kept().uncommitted, [](const change& each) { return each.kind != setting_change::none; });
}

setting_change session_settings::uncommitted_change_of(std::string_view parameter) const
{
    const auto last = std::ranges::find_last_if(kept().uncommitted, [&](const change& each) {
        if (each.kind == setting_change::none) return false;
        if (parameter == "is_superuser") return is_identity_setting(each.name);
        if (each.kind == setting_change::reset_all) return !is_identity_setting(parameter);
        return equals_ignoring_case(each.name, parameter);
    });
    return last.empty() ? setting_change::none : last.front().kind;
}

bool session_settings::keep_savepoint_command(std::string_view sql)
{
    constexpr std::size_t command_count_max = 2000;
    constexpr std::size_t command_bytes_max = 256;
    const auto command = without_outer_comments(sql);
    auto& commands = changeable().savepoint_commands;
    if (commands.size() >= command_count_max || command.size() > command_bytes_max ||
        !is_ascii_sql(command))
        return false;
    commands.emplace_back(++change_count_, command);
    return true;
}

std::vector<std::string> session_settings::transaction_statements(std::size_t from,
                                                                  bool has_savepoints) const
{
    std::vector<std::string> statements;
    bool follows_call = false;
    const auto& commands = kept().savepoint_commands;
    auto command = has_savepoints
                       ? std::ranges::upper_bound(commands, from, {},
                                                  [](const auto& each) { return each.first; })
                       : commands.end();
    const auto add_commands_before = [&](std::size_t number) {
        for (; command != commands.end() && command->first < number; ++command) {
            statements.push_back(command->second);
            follows_call = false;
        }
    };
    auto lexical = committed_lexical_state();
    for (const auto& each : kept().uncommitted) {
        follow(lexical, each);
        if (each.kind == setting_change::none || each.number <= from) continue;
        add_commands_before(each.number);
        const auto& sql = each.statement.sql;
        const auto detour = lexical.detour_for(each.statement, true);
        for (const auto& step : detour.before) statements.push_back(step.sql);
        if (!each.is_call)
            statements.push_back(sql);
        else if (follows_call && !detour.is_needed())
            statements.back().append(", ").append(routing::as_call(each.name, sql));
        else
            statements.push_back("SELECT " + routing::as_call(each.name, sql));
        for (const auto& step : detour.after) statements.push_back(step.sql);
        follows_call = each.is_call && !detour.is_needed();
    }
    add_commands_before(change_count_ + 1);
    return statements;
}

bool session_settings::transaction_changes_parsing() const
{
    const auto lexical = committed_lexical_state();
    return std::ranges::any_of(kept().uncommitted, [&lexical](const change& each) {
        return each.kind == setting_change::reset_all || affects_parsing(each.name) ||
               lexical.detour_for(each.statement).is_needed();
    });
}

bool session_settings::can_record(std::string_view sql) const
{
    return is_certain() && sql.size() <= text_bytes_max &&
           kept().uncommitted.size() + routing::assignment_count_max <= entry_count_max;
}

void session_settings::apply_uncommitted()
{
    const auto version_before = version_;
    for (const auto& each : kept().uncommitted) {
        if (each.kind != setting_change::set_local && each.kind != setting_change::none)
            apply(each);
    }
    // What is not kept may have been taken back to a savepoint, or have lasted.
    if (is_overfull_ && (has_lost_any_ || version_ != version_before)) is_certain_ = false;
    end_transaction();
}

void session_settings::rolled_back()
{
    end_transaction();
}

void session_settings::end_transaction()
{
    if (!kept().uncommitted.empty()) {
        if (text_settings_ || !record_->entries.empty()) text_settings_are_known_ = false;
        if (std::ranges::any_of(record_->uncommitted, moves_names)) namespace_.reset();
        record_->uncommitted.clear();
    }
    if (record_ && has_savepoint_) record_->savepoint_commands = {};
    is_overfull_ = has_lost_any_ = has_savepoint_ = false;
    change_count_ = 0;
}

/// RELEASE keeps what was set since the savepoint and forgets it and those inside it; ROLLBACK TO
/// does the reverse.
void session_settings::leave_savepoint(const std::string& name, bool keeps_changes)
{
    auto& changes = changeable().uncommitted;
    auto at = changes.size();
    while (at > 0 &&
           !(changes[at - 1].kind == setting_change::none && changes[at - 1].name == name))
        --at;
    if (is_overfull_) return;  // it may be one that has no mark for that
    text_settings_are_known_ = false;
    // Without a mark: it stands in front of all settings.
    const auto behind = changes.begin() + static_cast<std::ptrdiff_t>(at);
    if (!keeps_changes) {
        namespace_.reset();
        changes.erase(behind, changes.end());
        return;
    }
    // Another one of the name is left at this place.
    const bool is_left = at > 0 && changes[at - 1].times > 1;
    if (is_left) --changes[at - 1].times;
    const auto first = at > 0 && !is_left ? behind - 1 : behind;
    const auto left = std::remove_if(
        first, changes.end(), [](const change& each) { return each.kind == setting_change::none; });
    changes.erase(left, changes.end());
}

void session_settings::apply(const change& what)
{
    ++version_;
    const bool names_one = what.kind == setting_change::set || what.kind == setting_change::reset;
    if (!names_one || routing::is_namespace_setting(what.name)) namespace_.reset();
    if (!names_one || affects_parsing(what.name)) text_settings_are_known_ = false;
    auto& entries = changeable().entries;
    if (!record_->observed.empty() && moves_names(what)) follow_observed(what);
    switch (what.kind) {
    case setting_change::none:
    case setting_change::set_local: return;
    case setting_change::discard_all:
        entries.clear();
        record_->observed.clear();
        discarded_at_ = version_;
        is_certain_ = true;
        return;
    case setting_change::reset_all: {
        // RESET ALL leaves the role and the session user alone.
        std::erase_if(entries, [](const auto& each) { return !is_identity_setting(each.first); });
        entries["reset all"] = {version_, what.statement, true, {}};
        return;
    }
    case setting_change::set:
    case setting_change::reset:
        // In another encoding, the same setting would have another name.
        if (what.name == "client_encoding" && std::ranges::any_of(entries, [](const auto& each) {
                return !is_ascii_sql(each.first) && !each.first.starts_with(characteristics);
            }))
            is_certain_ = false;
        // SET SESSION AUTHORIZATION also resets the role.
        if (what.name == "session_authorization") entries.erase("role");
        // Each SET SESSION CHARACTERISTICS names some of them only: all are kept.
        entries[what.name == characteristics ? what.name + ' ' + what.statement.sql : what.name] = {
            version_, what.statement, what.kind == setting_change::reset, what.from};
        if (entries.size() > entry_count_max) is_certain_ = false;
        return;
    }
}

std::vector<std::string> session_settings::give_up(std::string_view sql)
{
    std::vector<std::string> lost;
    for (const auto& [name, each] : kept().entries) {
        if (each.statement.sql == sql && is_identity_setting(name)) return {};
        const bool is_made_there =
            each.from && (each.from->session_user.sql == sql || each.from->role.sql == sql);
        if (each.statement.sql == sql || is_made_there) lost.push_back(name);
    }
    for (const auto& name : lost) {
        const auto& known = kept().entries.at(name);
        const auto reset = reset_statement_of(name);
        apply({setting_change::reset,
               name,
               {reset, with_lexical_settings({}, reset, known.statement.read_under)},
               known.from});
    }
    return lost;
}

void session_settings::forget_identity()
{
    apply({setting_change::reset, "session_authorization", {"RESET SESSION AUTHORIZATION"}, {}});
}

recorded_statement session_settings::statement_now(const std::string& name) const
{
    const recorded_statement* last = nullptr;
    const auto found = kept().entries.find(name);
    if (found != kept().entries.end() && !found->second.is_reset) last = &found->second.statement;
    for (const auto& each : kept().uncommitted) {
        if (each.kind == setting_change::reset_all && !is_identity_setting(name)) last = nullptr;
        if (name == "role" && each.name == "session_authorization") last = nullptr;
        if (each.name == name)
            last = each.kind == setting_change::reset ? nullptr : &each.statement;
    }
    return last != nullptr ? *last : recorded_statement{};
}

lexical_state session_settings::committed_lexical_state() const
{
    lexical_state state;
    for (const auto& [name, each] : kept().entries) {
        if (!each.is_reset) state.follow(name, each.statement.sql);
    }
    return state;
}

void session_settings::follow(lexical_state& state, const change& what)
{
    if (what.kind == setting_change::reset_all)
        state.reset_all();
    else if (what.kind == setting_change::reset)
        state.follow(what.name, {});
    else if (what.kind != setting_change::none)
        state.follow(what.name, what.statement.sql);
}

bool session_settings::moves_names(const change& what)
{
    return what.kind == setting_change::reset_all ||
           (what.kind != setting_change::none && routing::is_namespace_setting(what.name));
}

void session_settings::adopt(const found_setting& found)
{
    const bool is_reset = found.sql.empty();
    const auto sql = is_reset ? reset_statement_of(found.name) : found.sql;
    apply({is_reset ? setting_change::reset : setting_change::set,
           found.name,
           {sql, with_lexical_settings({}, sql, text_settings_now())},
           origin_of(found.name)});
}

void session_settings::observe_namespace(std::vector<std::string> statements)
{
    if (statements.empty() && !record_) return;
    std::vector<setting> observed;
    observed.reserve(statements.size());
    for (auto& each : statements) observed.push_back({{}, std::move(each)});
    if (observed == kept().observed) return;
    changeable().observed = std::move(observed);
    namespace_.reset();
}

/// The last statement for each setting counts.
void session_settings::follow_observed(const change& what)
{
    const std::string name = what.kind == setting_change::reset_all ? "reset all" : what.name;
    // The lexical settings within this list are not known, so it can have no detours.
    const auto is_misread = [&name](const setting& each) {
        return !each.name.empty() && depends_on(each.sql, name);
    };
    if (std::ranges::any_of(record_->observed, is_misread) ||
        committed_lexical_state().detour_for(what.statement).is_needed())
        is_certain_ = false;
    std::erase_if(record_->observed, [&name](const setting& each) { return each.name == name; });
    record_->observed.push_back({name, what.statement.sql});
}

}  // namespace pgtorii::core
