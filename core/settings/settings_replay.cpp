// Builds the statements that replay a session's recorded settings on a server connection.

#include "core/settings/session_settings.hpp"

#include "core/base/ascii.hpp"
#include "core/settings/setting_kinds.hpp"
#include "routing/sql/builtin_names.hpp"
#include "routing/sql/lexer.hpp"
#include "routing/sql/set_config.hpp"
#include "routing/sql/text_outline.hpp"

#include <algorithm>
#include <utility>

namespace pgtorii::core {

using routing::as_session_level;
using routing::setting_change;

namespace {

/// Rewrites SET [SESSION | LOCAL] as SET LOCAL.
std::string as_local(std::string_view set)
{
    routing::lexer tokens{set};
    auto rest = set;
    const auto skip = [&rest](const routing::token& word) {
        rest.remove_prefix(static_cast<std::size_t>(word.text.end() - rest.begin()));
    };
    skip(tokens.next());
    const auto second = tokens.next();
    if (equals_ignoring_case(second.text, "session") ||
        equals_ignoring_case(second.text, "local")) {
        skip(second);
    }
    return "SET LOCAL" + std::string{rest};
}

}  // namespace

std::vector<std::string> session_settings::statements_after(std::uint64_t version) const
{
    std::vector<const entry*> missing;
    for (const auto& [name, each] : kept().entries) {
        if (each.version > version) missing.push_back(&each);
    }
    std::ranges::sort(missing, {}, [](const entry* each) { return each->version; });
    std::vector<std::string> statements;
    if (discarded_at_ > version) statements.emplace_back("DISCARD ALL");
    for (const auto* each : missing) statements.push_back(each->sql);
    return statements;
}

std::vector<std::string> session_settings::recorded_namespace(omitted_setting omitted) const
{
    // Collect the settings that affect name lookup. A RESET needs no statement: a new connection
    // has the default, and the earlier SET is no longer recorded.
    std::vector<const entry*> deciding;
    for (const auto& [name, each] : kept().entries) {
        if (routing::is_namespace_setting(name) && !each.is_reset && omitted != name)
            deciding.push_back(&each);
    }
    std::ranges::sort(deciding, {}, [](const entry* each) { return each->version; });
    std::vector<std::string> statements;
    for (const auto* each : deciding) statements.push_back(each->sql);
    return statements;
}

std::vector<std::string> session_settings::namespace_statements(omitted_setting omitted) const
{
    std::vector<std::string> statements;
    if (kept().observed.empty()) statements = recorded_namespace(omitted);
    for (const auto& each : kept().observed) {
        if (omitted != each.name) statements.push_back(each.sql);
    }
    for (const auto& each : kept().uncommitted) {
        if (moves_names(each) && omitted != each.name)
            statements.push_back(as_session_level(each.sql));
    }
    return statements;
}

/// Returns the user, role and search_path under which a setting is being set. Returns null if the
/// setting does not depend on them.
session_settings::origin_ptr session_settings::origin_of(std::string_view name) const
{
    if (std::ranges::binary_search(unprivileged_settings, name)) return nullptr;
    const auto path = name == text_search_setting ? statement_now("search_path") : std::string{};
    origin here{.session_user = as_session_level(statement_now("session_authorization")),
                .role = as_session_level(statement_now("role")),
                .search_path = as_session_level(path)};
    static const auto start = std::make_shared<const origin>();
    return here == *start ? start : std::make_shared<const origin>(std::move(here));
}

/// Appends the statements that change the user, role and search_path from `at` to `to`.
void session_settings::go(std::vector<setting>& steps, origin& at, const origin& to)
{
    const auto switch_to = [&steps](std::string name, std::string& existing,
                                    const std::string& wanted, std::string_view reset) {
        if (existing == wanted) return false;
        existing = wanted;
        steps.push_back({std::move(name), wanted.empty() ? std::string{reset} : wanted});
        return true;
    };
    // SET SESSION AUTHORIZATION also resets the role.
    if (switch_to("session_authorization", at.session_user, to.session_user,
                  "RESET SESSION AUTHORIZATION")) {
        at.role.clear();
    }
    switch_to("role", at.role, to.role, "RESET ROLE");
    switch_to("search_path", at.search_path, to.search_path, "RESET search_path");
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
    auto made = std::make_shared<std::vector<setting>>();
    origin at;
    origin last;  // the result of applying the entries so far in order
    for (const auto& [name, each] : found) {
        const std::string sql = each->is_reset ? "" : each->sql;
        if (*name == "session_authorization") {
            last = {.session_user = sql, .role = {}, .search_path = last.search_path};
            go(*made, at, last);
        } else if (*name == "role") {
            last.role = sql;
            go(*made, at, last);
        } else if (*name == "search_path") {
            last.search_path = sql;
            go(*made, at, last);
        } else {
            // SET SESSION CHARACTERISTICS also sets default_transaction_*, so a later RESET of such
            // a setting must be replayed.
            const bool ends_characteristics =
                each->is_reset && name->starts_with("default_transaction_") &&
                std::ranges::any_of(*made, [](const setting& earlier) {
                    return earlier.name.starts_with(characteristics);
                });
            if (ends_characteristics) made->push_back({*name, each->sql});
            if (each->from) {
                auto wanted = *each->from;
                if (*name != text_search_setting) wanted.search_path = at.search_path;
                is_in_order_ = is_in_order_ && wanted == last;
                if (!each->is_reset) go(*made, at, wanted);
            }
            if (!each->is_reset) made->push_back({*name, sql});
        }
    }
    go(*made, at, last);
    if (!made->empty()) link_settings_ = std::move(made);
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
    if (std::exchange(text_settings_are_known_, true)) return text_settings_;
    text_settings found;
    for (const auto& [name, each] : kept().entries) {
        if (affects_parsing(name) && !each.is_reset) found.emplace(name, each.sql);
    }
    for (const auto& each : kept().uncommitted) {
        if (each.kind == setting_change::reset_all) found.clear();
        if (!affects_parsing(each.name)) continue;
        if (each.kind == setting_change::reset)
            found.erase(each.name);
        else
            found.insert_or_assign(each.name, each.sql);
    }
    text_settings_ = found.empty() ? nullptr : std::make_shared<text_settings>(std::move(found));
    return text_settings_;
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
