// Builds the statements that replay a session's recorded settings on a server connection.

#include "core/settings/session_settings.hpp"

#include "core/settings/setting_kinds.hpp"
#include "routing/sql/builtin_names.hpp"
#include "routing/sql/set_config.hpp"
#include "routing/sql/text_outline.hpp"

#include <algorithm>
#include <span>
#include <utility>

namespace pgtorii::core {

using routing::as_session_level;
using routing::setting_change;

namespace {

/// Appends `statement`, with a detour if it would read differently under `lexical`.
void append_as_read(std::vector<std::string>& statements, const lexical_state& lexical,
                    const recorded_statement& statement)
{
    const auto detour = lexical.detour_for(statement);
    for (const auto& step : detour.before) statements.push_back(step.sql);
    statements.push_back(statement.sql);
    for (const auto& step : detour.after) statements.push_back(step.sql);
}

recorded_statement without_local(const recorded_statement& set)
{
    return {as_session_level(set.sql), set.read_under};
}

}  // namespace

/// Collects the statements of link_settings(), and follows the state to which they lead.
class session_settings::replay_script {
public:
    const origin& position() const { return at_; }
    const std::vector<setting>& steps() const { return steps_; }
    std::vector<setting> take_steps() { return std::move(steps_); }
    bool needs_detour(const recorded_statement& statement) const
    {
        return lexical_.detour_for(statement).is_needed();
    }

    void add(const std::string& name, const recorded_statement& statement)
    {
        const auto detour = lexical_.detour_for(statement);
        steps_.insert(steps_.end(), detour.before.begin(), detour.before.end());
        steps_.push_back({name, statement.sql});
        steps_.insert(steps_.end(), detour.after.begin(), detour.after.end());
        lexical_.follow(name, statement.sql);
    }

    /// Adds the statements that change the user, role and search_path to those of `to`.
    void go_to(const origin& to)
    {
        // SET SESSION AUTHORIZATION also resets the role.
        if (switch_to("session_authorization", at_.session_user, to.session_user,
                      "RESET SESSION AUTHORIZATION")) {
            at_.role = {};
        }
        switch_to("role", at_.role, to.role, "RESET ROLE");
        switch_to("search_path", at_.search_path, to.search_path, "RESET search_path");
    }

private:
    bool switch_to(const std::string& name, recorded_statement& existing,
                   const recorded_statement& wanted, const char* reset)
    {
        if (existing == wanted) return false;
        existing = wanted;
        add(name, wanted.sql.empty() ? recorded_statement{reset} : wanted);
        return true;
    }

    std::vector<setting> steps_;
    origin at_;
    lexical_state lexical_;
};

std::vector<std::string> session_settings::statements_after(std::uint64_t version) const
{
    std::vector<const entry*> missing;
    for (const auto& [name, each] : kept().entries) {
        if (each.version > version) missing.push_back(&each);
    }
    std::ranges::sort(missing, {}, [](const entry* each) { return each->version; });
    std::vector<std::string> statements;
    if (discarded_at_ > version) statements.emplace_back("DISCARD ALL");
    for (const auto* each : missing) statements.push_back(each->statement.sql);
    return statements;
}

std::vector<std::string> session_settings::recorded_namespace(omitted_setting omitted) const
{
    // Collect the settings that affect name lookup. A RESET needs no statement: a new connection
    // has the default, and the earlier SET is no longer recorded.
    std::vector<std::pair<const std::string*, const entry*>> deciding;
    for (const auto& [name, each] : kept().entries) {
        if (routing::is_namespace_setting(name) && !each.is_reset && omitted != name)
            deciding.emplace_back(&name, &each);
    }
    std::ranges::sort(deciding, {}, [](const auto& each) { return each.second->version; });
    std::vector<std::string> statements;
    lexical_state lexical;
    for (const auto& [name, each] : deciding) {
        append_as_read(statements, lexical, each->statement);
        lexical.follow(*name, each->statement.sql);
    }
    return statements;
}

std::vector<std::string> session_settings::namespace_statements(omitted_setting omitted) const
{
    std::vector<std::string> statements;
    if (kept().observed.empty()) statements = recorded_namespace(omitted);
    for (const auto& each : kept().observed) {
        if (omitted != each.name) statements.push_back(each.sql);
    }
    lexical_state lexical;
    if (const auto encoding = kept().entries.find("client_encoding");
        encoding != kept().entries.end() && !encoding->second.is_reset)
        lexical.follow(encoding->first, encoding->second.statement.sql);
    for (const auto& each : kept().uncommitted) {
        if (!moves_names(each) || omitted == each.name) continue;
        append_as_read(statements, lexical, without_local(each.statement));
        follow(lexical, each);
    }
    return statements;
}

/// Returns the user, role and search_path under which a setting is being set. Returns null if the
/// setting does not depend on them.
session_settings::origin_ptr session_settings::origin_of(std::string_view name) const
{
    if (std::ranges::binary_search(unprivileged_settings, name)) return nullptr;
    const auto path =
        name == text_search_setting ? statement_now("search_path") : recorded_statement{};
    origin here{.session_user = without_local(statement_now("session_authorization")),
                .role = without_local(statement_now("role")),
                .search_path = without_local(path)};
    static const auto start = std::make_shared<const origin>();
    return here == *start ? start : std::make_shared<const origin>(std::move(here));
}

const session_settings::link_settings_ptr& session_settings::link_settings()
{
    if (link_settings_version_ == version_) return link_settings_;
    link_settings_version_ = version_;
    link_settings_.reset();
    is_in_order_ = true;
    std::vector<std::pair<const std::string*, const entry*>> found;
    for (const auto& [name, each] : kept().entries) found.emplace_back(&name, &each);
    std::ranges::sort(found, {}, [](const auto& each) { return each.second->version; });
    replay_script script;
    origin last;  // the result of applying the entries so far in order
    bool has_dependent = false;
    for (const auto& [name, each] : found) {
        // A connection that is partly up to date may still have a lexical setting that a later
        // entry has replaced.
        const bool is_lexical = is_lexical_setting(*name) || *name == "reset all";
        if ((is_lexical && has_dependent) || script.needs_detour(each->statement))
            is_in_order_ = false;
        has_dependent = has_dependent || depends_on_lexical_settings(each->statement.sql);

        const auto statement = each->is_reset ? recorded_statement{} : each->statement;
        if (*name == "session_authorization") {
            last = {.session_user = statement, .role = {}, .search_path = last.search_path};
            script.go_to(last);
        } else if (*name == "role") {
            last.role = statement;
            script.go_to(last);
        } else if (*name == "search_path") {
            last.search_path = statement;
            script.go_to(last);
        } else {
            // SET SESSION CHARACTERISTICS also sets default_transaction_*, so a later RESET of such
            // a setting must be replayed.
            const bool ends_characteristics =
                each->is_reset && name->starts_with("default_transaction_") &&
                std::ranges::any_of(script.steps(), [](const setting& earlier) {
                    return earlier.name.starts_with(characteristics);
                });
            if (ends_characteristics) script.add(*name, each->statement);
            if (each->from) {
                auto wanted = *each->from;
                if (*name != text_search_setting)
                    wanted.search_path = script.position().search_path;
                is_in_order_ = is_in_order_ && wanted == last;
                if (!each->is_reset) script.go_to(wanted);
            }
            if (!each->is_reset) script.add(*name, statement);
        }
    }
    script.go_to(last);
    if (!script.steps().empty())
        link_settings_ = std::make_shared<const std::vector<setting>>(script.take_steps());
    return link_settings_;
}

session_settings::link_settings_ptr session_settings::with_unknown(const link_settings_ptr& known)
{
    if (known && !known->empty() && known->back().name == "*") return known;
    auto more = known ? *known : std::vector<setting>{};
    more.push_back({"*", {}});
    return std::make_shared<const std::vector<setting>>(std::move(more));
}

bool session_settings::is_only_unknown(const link_settings_ptr& known)
{
    return known && known->size() == 1 && known->front().name == "*";
}

bool session_settings::is_in_order()
{
    (void)link_settings();
    return is_in_order_;
}

const session_settings::text_settings_ptr& session_settings::text_settings_now()
{
    if (!std::exchange(text_settings_are_known_, true))
        text_settings_ = text_settings_after(kept().uncommitted.size());
    return text_settings_;
}

session_settings::text_settings_ptr session_settings::text_settings_after_error() const
{
    const auto& changes = kept().uncommitted;
    const auto undone = std::ranges::find_last(changes, setting_change::none, &change::kind);
    return text_settings_after(undone.empty() ? 0 : changes.size() - undone.size());
}

/// Counts only the first `change_count` changes of the transaction.
session_settings::text_settings_ptr
session_settings::text_settings_after(std::size_t change_count) const
{
    text_settings found;
    for (const auto& [name, each] : kept().entries) {
        if (affects_parsing(name) && !each.is_reset) found.emplace(name, each.statement.sql);
    }
    for (const auto& each : std::span{kept().uncommitted}.first(change_count)) {
        if (each.kind == setting_change::reset_all) found.clear();
        if (!affects_parsing(each.name)) continue;
        if (each.kind == setting_change::reset)
            found.erase(each.name);
        else
            found.insert_or_assign(each.name, each.statement.sql);
    }
    return found.empty() ? nullptr : std::make_shared<text_settings>(std::move(found));
}

std::vector<std::string> session_settings::statements_between(const text_settings_ptr& from,
                                                              const text_settings_ptr& to,
                                                              reach until)
{
    std::vector<std::string> statements;
    if (from == to) return statements;
    const bool is_local = until == reach::transaction;
    static const text_settings none;
    const auto& left = from ? *from : none;
    const auto& wanted = to ? *to : none;
    for (const auto& [name, sql] : left) {
        if (wanted.contains(name)) continue;
        statements.push_back(is_local ? "SET LOCAL " + name + " TO DEFAULT" : "RESET " + name);
    }
    for (const auto& [name, sql] : wanted) {
        const auto before = left.find(name);
        if (before == left.end() || before->second != sql)
            statements.push_back(is_local ? as_local(sql) : sql);
    }
    return statements;
}

}  // namespace pgtorii::core
