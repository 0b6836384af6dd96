#include "admin/cli/reload_verb.hpp"

#include "admin/control/control_client.hpp"

#include <boost/json/value.hpp>

#include <ostream>

namespace pgtorii::admin {
namespace {

constexpr int exit_no_result = 1;
constexpr int exit_rejected = 3;  // Pgpool-II's exit code for an invalid file

/// Prints a string, or each string of an array.
void print_messages(std::ostream& terminal, const char* label, const boost::json::value& texts)
{
    if (const auto* const text = texts.if_string()) terminal << label << text->c_str() << '\n';
    if (!texts.is_array()) return;
    for (const auto& each : texts.get_array()) print_messages(terminal, label, each);
}

}  // namespace

std::optional<int> reload_by_control_socket(const std::filesystem::path& config_file,
                                            std::ostream& terminal)
{
    try {
        auto [status, body] = control_client{config_file}.post("/api/reload");
        print_messages(terminal, "WARNING:  ", body["warnings"]);
        print_messages(terminal, "FATAL:  ", body["error"]);
        print_messages(terminal, status == 200 ? "WARNING:  " : "DETAIL:  ", body["reasons"]);
        if (status == 200) return 0;
        return status == 409 ? exit_rejected : exit_no_result;
    } catch (const control_failure& failure) {
        if (failure.is_absent) return std::nullopt;
        terminal << "FATAL:  " << failure.what() << '\n';
        if (!failure.hint.empty()) terminal << "HINT:  " << failure.hint << '\n';
        return exit_no_result;
    }
}

}  // namespace pgtorii::admin
