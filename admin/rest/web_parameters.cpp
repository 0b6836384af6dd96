// REST: the configuration, reloading, and the routing explanation for a statement.

#include "admin/rest/web_json.hpp"
#include "admin/rest/web_routes.hpp"
#include "config/load/load.hpp"
#include "config/load/reload.hpp"
#include "config/parameters/parameter.hpp"
#include "config/parameters/show.hpp"
#include "routing/rules/decision.hpp"
#include "routing/rules/rules.hpp"
#include "routing/sql/analyze.hpp"

#include <boost/json/array.hpp>

#include <algorithm>

namespace pgtorii::admin {

namespace {

namespace json = boost::json;
using config::settings;
using runtime::awaitable;

/// Three versions of the settings: the running ones, those after a reload, and those in the file,
/// which may require a restart.
struct parameter_states {
    const settings& running;
    const settings& reloaded;
    const config::load_outcome& file;
    config::privilege asker;
};

json::object parameter_of(const parameter_states& states, const config::parameter& row,
                          std::size_t index)
{
    const auto name = config::indexed_name(row, index);
    const auto place = states.file.places.find(name);
    const bool is_set = place != states.file.places.end();
    const auto [file, line] = is_set ? place->second : config::setting_place{};
    // Compare the real values, because every password is displayed as the same asterisks.
    const auto text = [&](const settings& version) {
        return config::to_text(row, row.get(version, index));
    };
    const bool changes = text(states.reloaded) != text(states.running);
    return {
        {"name", json_text(name)},
        {"value", json_text(config::shown_value(states.running, row, index, states.asker))},
        {"file", json_optional(is_set, json_text(file))},
        {"line", json_optional(is_set, line)},
        {"after_reload", json_text(config::shown_value(states.reloaded, row, index, states.asker))},
        {"changes_at_reload", changes},
        {"needs_restart",
         !states.file.has_errors() && text(states.file.values) != text(states.reloaded)},
        {"meaning", json_text(row.meaning)}};
}

json::array message_array(const std::vector<std::string>& messages)
{
    json::array all;
    for (const auto& each : messages) all.push_back(json_text(each));
    return all;
}

}  // namespace

awaitable<web_response> get_parameters(web_call& call)
{
    const auto running = call.service.proxy.settings();
    const auto file = call.service.proxy.preview_reload();
    // With an error in the file, a reload changes nothing.
    const auto reloaded =
        file.has_errors() ? *running : config::reload(*running, file.values).values;
    const bool is_administrator = call.access == web_access_level::act;
    const parameter_states states{*running, reloaded, file,
                                  is_administrator ? config::privilege::administrator
                                                   : config::privilege::user};
    json::array all;
    config::for_each_parameter([&](const config::section&, const config::parameter& row) {
        if (!row.alias_of.empty()) return;
        const auto count =
            std::max(config::slot_count(*running, row), config::slot_count(reloaded, row));
        for (std::size_t i = 0; i < count; ++i) {
            if (config::is_configured(*running, row, i) || config::is_configured(reloaded, row, i))
                all.push_back(parameter_of(states, row, i));
        }
    });
    json::array diagnostics;
    for (const auto& each : file.diagnostics) {
        if (each.level != config::severity::notice)
            diagnostics.push_back(json_text(
                config::to_text(is_administrator ? each : config::without_commands(each))));
    }
    co_return json_response(
        json::object{{"parameters", std::move(all)}, {"remarks", std::move(diagnostics)}});
}

awaitable<web_response> reload_parameters(web_call& call)
{
    const auto result = co_await call.service.proxy.reload();
    json::object body{{"status", json_text(name_of(result.status))},
                      {"reasons", message_array(result.reasons)},
                      {"warnings", message_array(result.warnings)}};
    if (result.status != core::reload_status::rejected) {
        body["done"] = true;
        co_return json_response(body);
    }
    body["error"] = core::reload_rejected_message;
    body["detail"] = json_text(result.detail());
    auto answer = json_response(body);
    answer.status = 409;
    co_return answer;
}

awaitable<web_response> explain_statement(web_call& call)
{
    const auto* const sql = call.body.if_contains("sql");
    if (!sql || !sql->is_string()) co_return web_error(400, "\"sql\" must be a string");
    const auto& text = sql->get_string();
    const auto settings = call.service.proxy.settings();
    const auto& view = call.service.proxy.cluster()->view();
    const auto rules = routing::make_rules(*settings);
    const auto facts = routing::analyze({text.data(), text.size()}, {});
    const routing::session_traits session;
    const auto found = routing::decide(*facts, session, *view, rules);
    const auto explanations = routing::explain(*facts, session, *view, rules);
    const int node = found.target == routing::target::primary ? view->primary : -1;
    json::array lines;
    for (const auto& line : routing::lines_of(found, node, explanations))
        lines.push_back(json_text(line));
    co_return json_response(json::object{{"target", json_text(routing::name_of(found.target))},
                                         {"reason", json_text(routing::name_of(found.reason))},
                                         {"why", json_text(routing::text_of(found.reason))},
                                         {"lines", std::move(lines)}});
}

}  // namespace pgtorii::admin
