#include "admin/cli/passwd_programs.hpp"

#include "admin/cli/passwd_fields.hpp"
#include "admin/cli/passwd_options.hpp"

#include <fmt/format.h>

#include <ostream>
#include <vector>

namespace pgtorii::admin {

namespace {

using namespace passwd;

constexpr std::size_t aes_prefix_bytes = 3;

/// The differences between pg_md5 and pg_enc in options and output.
struct program_style {
    const dialect& syntax;
    std::string_view password_label;
    /// Prints a password field that is not written to a file.
    void (*print_field)(std::string_view field, std::ostream& out);
    /// Prints the status of a line of the input file.
    void (*report_line)(const password_line& line, std::ostream& out, std::ostream& terminal);
};

void print_hash(std::string_view field, std::ostream& out)
{
    out << field << '\n';
}

void print_encrypted(std::string_view field, std::ostream& out)
{
    out << fmt::format("\n{}\npool_passwd string: {}\n", field.substr(aes_prefix_bytes), field);
}

void report_every_line(const password_line& line, std::ostream& out, std::ostream&)
{
    const auto status = line.what == password_line::kind::pair
                            ? fmt::format("USER: <{}>", line.user)
                            : std::string{line.what == password_line::kind::blank
                                              ? "BLANK LINE"
                                              : "Invalid username:password pair"};
    out << fmt::format("LINE#{:02}: {}\n", line.number, status);
}

void report_invalid_line(const password_line& line, std::ostream&, std::ostream& terminal)
{
    if (line.what == password_line::kind::invalid)
        terminal << fmt::format("LINE#{:02}: invalid username:password pair\n", line.number);
}

const program_style pg_md5{pg_md5_dialect, "password: ", print_hash, report_every_line};
const program_style pg_enc{pg_enc_dialect, "db password: ", print_encrypted, report_invalid_line};

void encode_passwords(const options& opts, const program_style& style, const secret_prompt& prompt,
                      std::ostream& out, std::ostream& terminal)
{
    if (opts.what == form::aes && !opts.key && !opts.asks_for_key)
        out << fmt::format("trying to read key from file {}\n", opts.key_file);
    const password_encoder encoder{opts, prompt, terminal};
    std::vector<config::password_change> changes;
    const auto add_password = [&](const std::string& user, const config::secret& password) {
        auto field = encoder.make(user, password);
        if (opts.updates)
            changes.push_back({user, std::move(field)});
        else
            style.print_field(field.view(), out);
    };
    if (opts.input_file.empty()) {
        check_user(opts.user);
        add_password(opts.user, password_of(opts, prompt, style.password_label));
    } else {
        out << fmt::format("trying to read username:password pairs from file {}\n",
                           opts.input_file);
        for (const auto& each : read_password_lines(opts.input_file)) {
            style.report_line(each, out, terminal);
            if (each.what == password_line::kind::pair) add_password(each.user, each.password);
        }
    }
    if (opts.updates) write_pool_passwd(opts.config_file, changes);
}

int run(std::span<const std::string> arguments, const core::surroundings& environment,
        const program_style& style, const secret_prompt& prompt, std::ostream& out,
        std::ostream& terminal)
{
    try {
        auto opts = parse_options(arguments, environment, style.syntax);
        if (opts.wants_help) {
            out << style.syntax.help;
            return 0;
        }
        if (&style == &pg_md5) {
            opts.what = opts.updates ? form::md5 : form::pcp;
            if (!opts.password && !opts.asks_for_password && opts.input_file.empty())
                throw refused{style.syntax.help};
        }
        encode_passwords(opts, style, prompt, out, terminal);
        return out.flush() ? 0 : 1;
    } catch (const refused& error) {
        out.flush();
        terminal << error.what() << '\n';
        return 1;
    }
}

}  // namespace

int run_pg_md5(std::span<const std::string> arguments, const core::surroundings& environment,
               const secret_prompt& prompt, std::ostream& out, std::ostream& terminal)
{
    return run(arguments, environment, pg_md5, prompt, out, terminal);
}

int run_pg_enc(std::span<const std::string> arguments, const core::surroundings& environment,
               const secret_prompt& prompt, std::ostream& out, std::ostream& terminal)
{
    return run(arguments, environment, pg_enc, prompt, out, terminal);
}

}  // namespace pgtorii::admin
