#include "admin/manual.hpp"

#include "admin/cli/passwd_options.hpp"
#include "admin/cli/usage.hpp"
#include "admin/commands/control_options.hpp"
#include "admin/init/init_options.hpp"
#include "admin/rejoin/rejoin_options.hpp"
#include "admin/route/route_options.hpp"
#include "config/parameters/parameter.hpp"
#include "config/parameters/parameter_text.hpp"
#include "core/options/command_line.hpp"
#include "routing/rules/decision.hpp"

#include <fmt/format.h>

namespace pgtorii::admin {
namespace {

/// Escapes text so that man displays it literally.
std::string escape_roff(std::string_view text)
{
    std::string escaped;
    bool begins_line = true;
    for (const char each : text) {
        if (begins_line && (each == '.' || each == '\'')) escaped += "\\&";
        switch (each) {
        case '\\': escaped += "\\e"; break;
        case '-': escaped += "\\-"; break;
        case '\'': escaped += "\\(aq"; break;
        case '^': escaped += "\\(ha"; break;
        case '~': escaped += "\\(ti"; break;
        case '`': escaped += "\\(ga"; break;
        default: escaped += each;
        }
        begins_line = each == '\n';
    }
    return escaped;
}

std::string title(std::string_view name, int section)
{
    return fmt::format(".TH {} {} \"\" \"pgtorii {}\"\n", name, section, core::pgtorii_version);
}

/// Returns a man page section that contains a subcommand's --help text verbatim.
std::string help_section(std::string_view verb, std::string_view help)
{
    return fmt::format(".SH PGTORII {}\n.nf\n{}.fi\n", verb, escape_roff(help));
}

std::string options_part()
{
    std::string text = ".SH OPTIONS\n";
    for (const auto& each : option_rows()) {
        const auto letter = each.code < option_check_config
                                ? fmt::format("\\fB\\-{:c}\\fR, ", each.code)
                                : std::string{};
        const auto value = each.argument ? fmt::format("=\\fI{}\\fR", each.argument) : "";
        const auto file = each.file.empty() ? "" : fmt::format(" ({})", each.file);
        text += fmt::format(".TP\n{}\\fB\\-\\-{}\\fR{}\n{}{}\n", letter, escape_roff(each.name),
                            value, escape_roff(each.meaning), file);
    }
    return text;
}

std::string program_page()
{
    std::string text =
        title("PGTORII", 1) +
        ".SH NAME\npgtorii \\- pooler, router and failover for PostgreSQL\n.SH SYNOPSIS\n.nf\n";
    for (const auto& each : usage_forms()) {
        text += "\\fBpgtorii\\fR";
        if (!each.options.empty()) text += fmt::format(" {}", escape_roff(each.options));
        if (!each.verb.empty()) text += fmt::format(" \\fB{}\\fR", escape_roff(each.verb));
        if (!each.rest.empty()) text += fmt::format(" {}", escape_roff(each.rest));
        text += "\n";
    }
    text += ".fi\n.SH DESCRIPTION\n"
            "pgtorii is a proxy for a PostgreSQL cluster. Applications connect to it as if it were "
            "a single server. It sends writes to the primary and reads to standbys, pools "
            "connections, and performs or follows failovers. It accepts the command line, the "
            "configuration files and the PCP commands of Pgpool\\-II.\n";
    for (const auto& each : usage_forms()) {
        if (each.verb.empty()) continue;
        text +=
            fmt::format(".TP\n\\fB{}\\fR\n{}\n", escape_roff(each.verb), escape_roff(each.meaning));
    }
    text += options_part();
    text += help_section("STATUS AND OTHER COMMANDS", control::help_text(""));
    text += help_section("INIT", init::help);
    text += help_section("REJOIN", rejoin::help);
    text += help_section("ROUTE", route::options_help);
    text += help_section("PASSWD", passwd::verb_dialect.help);
    text +=
        ".SH FILES\n.TP\n/etc/pgtorii/pgpool.conf\nthe configuration file; if it does not exist, "
        "/etc/pgpool2/pgpool.conf or /etc/pgpool-II/pgpool.conf\n.TP\n/usr/share/doc/pgtorii\nthe "
        "manual\n"
        ".SH SIGNALS\nSIGHUP reloads the configuration. SIGTERM stops pgtorii after the last "
        "client has disconnected. SIGINT waits up to shutdown_timeout for open transactions. "
        "SIGQUIT stops it immediately.\n"
        ".SH SEE ALSO\n.BR pgtorii\\-config (5)\n";
    return text;
}

std::string config_page()
{
    std::string text =
        title("PGTORII\\-CONFIG", 5) +
        ".SH NAME\npgtorii\\-config \\- parameters of pgpool.conf\n.SH DESCRIPTION\nEach line has "
        "the form "
        "\\fIname\\fR = \\fIvalue\\fR. Put strings in single quotes. A # begins a comment. "
        "\\fBpgtorii \\-\\-print\\-sample\\-config\\fR writes a file with all parameters.\n";
    for (const auto& part : config::sections()) {
        text += fmt::format(".SH {}\n", escape_roff(part.name));
        for (const auto& row : part.rows) {
            if (!row.alias_of.empty()) continue;
            text += fmt::format(
                ".TP\n\\fB{}\\fR = {}\n{}\n", escape_roff(config::indexed_name(row, 0)),
                escape_roff(config::written_default(row)), escape_roff(config::explained(row)));
            if (!row.instead.empty())
                text += fmt::format("No effect here: {}.\n", escape_roff(row.instead));
        }
    }
    return text + ".SH SEE ALSO\n.BR pgtorii (1)\n";
}

/// Escapes text for a cell of a Markdown table.
std::string markdown_cell(std::string_view text)
{
    std::string escaped;
    for (const char each : text) {
        if (each == '|' || each == '*' || each == '<') escaped += '\\';
        escaped += each;
    }
    return escaped;
}

/// Formats a value as inline code for a Markdown table. Only the column separator needs escaping.
std::string code(std::string_view text)
{
    if (text.empty()) return {};
    std::string escaped;
    for (const char each : text) {
        if (each == '|') escaped += '\\';
        escaped += each;
    }
    return fmt::format("`{}`", escaped);
}

std::string parameters_page()
{
    std::string text = R"(# Parameters

This page lists every parameter of `pgpool.conf` with its default value. `pgtorii --print-sample-config` prints the same
list as a configuration file, and `PGPOOL SHOW name` shows the current value. A number without a unit is in the unit given
here. A name that ends in 0 is set once for each node, with the node's ID in place of the 0.

[Configuration files](configuration.md) describes the syntax and reloading, and
[Differences from Pgpool-II](differences.md) lists the changes in behavior.
)";
    std::string old_names;
    for (const auto& part : config::sections()) {
        text +=
            fmt::format("\n## {}\n\n| Name | Default | Description |\n|---|---|---|\n", part.name);
        for (const auto& row : part.rows) {
            const auto name = config::indexed_name(row, 0);
            if (!row.alias_of.empty()) {
                old_names += fmt::format("{}`{}` ({})", old_names.empty() ? "" : ", ", row.name,
                                         code(row.alias_of));
                continue;
            }
            const auto meaning = row.instead.empty() ? markdown_cell(config::explained(row))
                                                     : fmt::format("No effect here: {}.",
                                                                   markdown_cell(row.instead));
            text += fmt::format("| `{}` | {} | {} |\n", name, code(config::written_default(row)),
                                meaning);
        }
    }
    return text + fmt::format("\n## Old names\n\nThese names are still accepted: {}.\n", old_names);
}

/// Returns the table of routing reasons for docs/troubleshooting.md.
std::string reasons_table()
{
    std::string text = "| Code | Reason | Remedy |\n|---|---|---|\n";
    for (int i = 0; i < static_cast<int>(routing::reason::local_command); ++i) {
        const auto why = static_cast<routing::reason>(i);
        text += fmt::format("| `{}` | {} | {} |\n", routing::name_of(why),
                            markdown_cell(routing::primary_text_of(why)),
                            markdown_cell(routing::remedy_of(why)));
    }
    return text;
}

/// Returns the bash completion script for subcommands, options, files and server names.
std::string completion()
{
    std::string words;
    std::string file_options;
    std::string commands;
    for (const auto& each : usage_forms()) {
        if (!each.verb.empty()) words += fmt::format("{} ", each.verb);
        if (!each.is_control) continue;
        const bool takes_server = each.rest.contains("NAME");
        commands += fmt::format("        *' {} '*) words=\"{}{}\" ;;\n", each.verb,
                                control::option_names(each.verb),
                                takes_server ? " $(_pgtorii_servers)" : "");
    }
    for (const auto& each : option_rows()) {
        words += fmt::format("--{} ", each.name);
        if (!each.argument || std::string_view{each.argument} != "FILE") continue;
        file_options +=
            fmt::format("{}-{:c} | --{}", file_options.empty() ? "" : " | ", each.code, each.name);
    }
    return fmt::format(R"sh(# Completion of bash for pgtorii.
_pgtorii_servers()
{{
    local at file=()
    [[ ${{COMP_WORDS[COMP_CWORD]}} == -* ]] && return
    for ((at = 1; at < COMP_CWORD; at++)); do
        [[ ${{COMP_WORDS[at]}} == -f || ${{COMP_WORDS[at]}} == --config-file ]] || continue
        [[ ${{COMP_WORDS[at + 1]}} == = ]] && ((at++))
        file=(-f "${{COMP_WORDS[at + 1]}}")
    done
    timeout 2 "${{COMP_WORDS[0]}}" status --json "${{file[@]}}" 2>/dev/null |
        grep -o '"name":"[[:alnum:]_./-]*"' | cut -d'"' -f4
}}
_pgtorii()
{{
    local word=${{COMP_WORDS[COMP_CWORD]}} words="{}"
    case "${{COMP_WORDS[*]:0:COMP_CWORD}} " in
{}    esac
    case ${{COMP_WORDS[COMP_CWORD - 1]}} in
        {}) mapfile -t COMPREPLY < <(compgen -f -- "$word") ;;
        -m | --mode) mapfile -t COMPREPLY < <(compgen -W "smart fast immediate" -- "$word") ;;
        *) mapfile -t COMPREPLY < <(compgen -W "$words" -- "$word") ;;
    esac
}}
complete -o default -F _pgtorii pgtorii
)sh",
                       words.substr(0, words.size() - 1), commands, file_options);
}

}  // namespace

std::optional<std::string> manual_page(std::string_view name)
{
    if (name == "pgtorii.1") return program_page();
    if (name == "pgtorii-config.5") return config_page();
    if (name == "parameters.md") return parameters_page();
    if (name == "reasons.md") return reasons_table();
    if (name == "completion.bash") return completion();
    return std::nullopt;
}

}  // namespace pgtorii::admin
