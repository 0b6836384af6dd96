#include "admin/cli/passwd_verb.hpp"

#include "admin/cli/passwd_fields.hpp"
#include "admin/cli/passwd_options.hpp"
#include "config/auth/pool_passwd.hpp"

#include <fmt/format.h>

#include <ostream>
#include <vector>

namespace pgtorii::admin {

namespace {

using namespace passwd;

std::vector<config::password_change>
fields_of_file(const options& asked, const password_encoder& maker, std::ostream& terminal)
{
    std::vector<config::password_change> made;
    for (const auto& each : read_password_lines(asked.input_file)) {
        if (each.what == password_line::kind::invalid)
            terminal << fmt::format("LINE#{:02}: invalid username:password pair\n", each.number);
        if (each.what == password_line::kind::pair)
            made.push_back({each.user, maker.make(each.user, each.password)});
    }
    return made;
}

void run(const options& asked, const secret_prompt& ask, std::ostream& out, std::ostream& terminal)
{
    const password_encoder maker{asked, ask, terminal};
    std::vector<config::password_change> made;
    if (!asked.input_file.empty()) {
        made = fields_of_file(asked, maker, terminal);
    } else {
        if (asked.what != form::pcp) check_user(asked.user);
        made.push_back({asked.user, maker.make(asked.user, password_of(asked, ask, "password: "))});
    }
    if (asked.updates) {
        write_pool_passwd(asked.config_file, made);
    } else if (asked.input_file.empty()) {
        out << made.front().field.view() << '\n';
    } else {
        out << config::updated_pool_passwd({}, made);
    }
}

}  // namespace

int run_passwd(std::span<const std::string> arguments, const core::surroundings& around,
               const secret_prompt& ask, std::ostream& out, std::ostream& terminal)
{
    try {
        auto asked = parse_options(arguments, around);
        if (!asked.wants_help && asked.updates && asked.what == form::aes)
            create_key_if_missing(asked, terminal);
        if (asked.wants_help)
            out << verb_dialect.help;
        else
            run(asked, ask, out, terminal);
        return 0;
    } catch (const refused& wrong) {
        terminal << wrong.what() << '\n';
        return 1;
    }
}

}  // namespace pgtorii::admin
