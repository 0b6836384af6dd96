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
struct manner {
    const dialect& spoken;
    std::string_view question;
    /// Prints a password field that is not written to a file.
    void (*print_field)(std::string_view field, std::ostream& out);
    /// Prints the status of a line of the input file.
    void (*comment)(const pair_line& line, std::ostream& out, std::ostream& terminal);
};

void print_hash(std::string_view field, std::ostream& out)
{
    out << field << '\n';
}

void print_encrypted(std::string_view field, std::ostream& out)
{
    out << fmt::format("\n{}\npool_passwd string: {}\n", field.substr(aes_prefix_bytes), field);
}

void comment_all(const pair_line& line, std::ostream& out, std::ostream&)
{
    const auto remark =
        line.what == pair_line::kind::pair
            ? fmt::format("USER: <{}>", line.user)
            : std::string{line.what == pair_line::kind::blank ? "BLANK LINE"
                                                              : "Invalid username:password pair"};
    out << fmt::format("LINE#{:02}: {}\n", line.number, remark);
}

void comment_invalid(const pair_line& line, std::ostream&, std::ostream& terminal)
{
    if (line.what == pair_line::kind::invalid)
        terminal << fmt::format("LINE#{:02}: invalid username:password pair\n", line.number);
}

const manner pg_md5{pg_md5_dialect, "password: ", print_hash, comment_all};
const manner pg_enc{pg_enc_dialect, "db password: ", print_encrypted, comment_invalid};

void make_fields(const options& asked, const manner& how, const secret_prompt& ask,
                 std::ostream& out, std::ostream& terminal)
{
    if (asked.what == form::aes && !asked.key && !asked.asks_for_key)
        out << fmt::format("trying to read key from file {}\n", asked.key_file);
    const field_maker maker{asked, ask, terminal};
    std::vector<config::password_change> made;
    const auto take = [&](const std::string& user, const config::secret& password) {
        auto field = maker.make(user, password);
        if (asked.updates)
            made.push_back({user, std::move(field)});
        else
            how.print_field(field.view(), out);
    };
    if (asked.input_file.empty()) {
        check_user(asked.user);
        take(asked.user, password_of(asked, ask, how.question));
    } else {
        out << fmt::format("trying to read username:password pairs from file {}\n",
                           asked.input_file);
        for (const auto& each : read_pairs(asked.input_file)) {
            how.comment(each, out, terminal);
            if (each.what == pair_line::kind::pair) take(each.user, each.password);
        }
    }
    if (asked.updates) write_fields(asked.config_file, made);
}

int run(std::span<const std::string> arguments, const core::surroundings& around, const manner& how,
        const secret_prompt& ask, std::ostream& out, std::ostream& terminal)
{
    try {
        auto asked = parse_options(arguments, around, how.spoken);
        if (asked.wants_help) {
            out << how.spoken.help;
            return 0;
        }
        if (&how == &pg_md5) {
            asked.what = asked.updates ? form::md5 : form::pcp;
            if (!asked.password && !asked.asks_for_password && asked.input_file.empty())
                throw refused{how.spoken.help};
        }
        make_fields(asked, how, ask, out, terminal);
        return out.flush() ? 0 : 1;
    } catch (const refused& wrong) {
        out.flush();
        terminal << wrong.what() << '\n';
        return 1;
    }
}

}  // namespace

int run_pg_md5(std::span<const std::string> arguments, const core::surroundings& around,
               const secret_prompt& ask, std::ostream& out, std::ostream& terminal)
{
    return run(arguments, around, pg_md5, ask, out, terminal);
}

int run_pg_enc(std::span<const std::string> arguments, const core::surroundings& around,
               const secret_prompt& ask, std::ostream& out, std::ostream& terminal)
{
    return run(arguments, around, pg_enc, ask, out, terminal);
}

}  // namespace pgtorii::admin
