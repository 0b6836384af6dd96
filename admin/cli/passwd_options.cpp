#include "admin/cli/passwd_options.hpp"

#include "admin/cli/arguments.hpp"
#include "admin/cli/own_account.hpp"
#include "admin/cli/verb_options.hpp"

#include <fmt/format.h>

#include <vector>

namespace pgtorii::admin::passwd {

namespace {

// Values of options without a short form.
constexpr int option_aes = 256;
constexpr int option_md5 = 257;
constexpr int option_scram = 258;
constexpr int option_pcp = 259;

const option verb_options[] = {
    {"aes", no_argument, nullptr, option_aes},
    {"md5", no_argument, nullptr, option_md5},
    {"scram", no_argument, nullptr, option_scram},
    {"pcp", no_argument, nullptr, option_pcp},
    {"key-file", required_argument, nullptr, 'k'},
    {"enc-key", required_argument, nullptr, 'K'},
    {"config-file", required_argument, nullptr, 'f'},
    {"input-file", required_argument, nullptr, 'i'},
    {"username", required_argument, nullptr, 'u'},
    {"prompt", no_argument, nullptr, 'p'},
    {"prompt-for-key", no_argument, nullptr, 'P'},
    {"update-pass", no_argument, nullptr, 'm'},
    {"help", no_argument, nullptr, 'h'},
    {nullptr, 0, nullptr, 0},
};
constexpr int form_options = 4;  // the first ones, which only the verb has

const option pg_md5_options[] = {
    {"config-file", required_argument, nullptr, 'f'},
    {"input-file", required_argument, nullptr, 'i'},
    {"username", required_argument, nullptr, 'u'},
    {"prompt", no_argument, nullptr, 'p'},
    {"md5auth", no_argument, nullptr, 'm'},
    {"help", no_argument, nullptr, 'h'},
    {nullptr, 0, nullptr, 0},
};

void apply(int found, const std::string& argument, options& asked)
{
    switch (found) {
    case option_aes: asked.what = form::aes; break;
    case option_md5: asked.what = form::md5; break;
    case option_scram: asked.what = form::scram; break;
    case option_pcp: asked.what = form::pcp; break;
    case 'k': asked.key_file = argument; break;
    case 'K': asked.key.emplace(argument); break;
    case 'f': asked.config_file = argument; break;
    case 'i': asked.input_file = argument; break;
    case 'u': asked.user = argument; break;
    case 'p': asked.asks_for_password = true; break;
    case 'P': asked.asks_for_key = true; break;
    case 'm': asked.updates = true; break;
    default: asked.wants_help = true; break;
    }
}

void check(const options& asked)
{
    if (asked.updates && asked.what == form::pcp)
        throw refused{"cannot use -m with --pcp: -m updates pool_passwd, not pcp.conf"};
    if (asked.password && !asked.input_file.empty())
        throw refused{"cannot specify both a password and -i"};
    if (asked.user.empty() && asked.what != form::pcp)
        throw refused{"no user name specified: use -u"};
}

}  // namespace

const dialect verb_dialect{
    ":k:K:f:i:u:pPmh", verb_options,
    R"(Generates a password entry for pool_passwd or pcp.conf, as pg_enc and pg_md5 do.

Usage:
  pgtorii passwd [OPTION]... [PASSWORD]

Without PASSWORD, the password is prompted for, or read from standard input if that is not a
terminal. Command-line arguments are visible to other users.

Formats:
      --aes                 encrypted with a key (default); works with every authentication method
      --md5                 an MD5 hash salted with the user name, for md5 authentication
      --scram               a SCRAM-SHA-256 verifier; with -m, the same one that the servers store
      --pcp                 an MD5 hash for pcp.conf

Options:
  -m, --update-pass         add or replace the user's entry in pool_passwd instead of printing it
  -u, --username=USER       user name (default: operating system user name)
  -f, --config-file=FILE    pgpool.conf, which names pool_passwd (default: see pgtorii --help)
  -i, --input-file=FILE     read user:password lines from FILE
  -p, --prompt              prompt for the password
  -k, --key-file=FILE       read the --aes key from the first line ($PGPOOLKEYFILE, pool_key beside pgpool.conf, or
                            ~/.pgpoolkey); if there is none, -m creates pool_key
  -K, --enc-key=KEY         encryption key
  -P, --prompt-for-key      prompt for the key
  -h, --help                show this help
)"};

const dialect pg_enc_dialect{":k:K:f:i:u:pPmh", verb_options + form_options,
                             R"(Encrypts a password for pool_passwd.

Usage:
  pg_enc [OPTION]... [PASSWORD]

Without PASSWORD, the password is prompted for. Command-line arguments are visible to other users.

Options:
  -m, --update-pass         add or replace the user's entry in pool_passwd instead of printing it
  -u, --username=USER       user name (default: operating system user name)
  -f, --config-file=FILE    pgpool.conf, which names pool_passwd (default: see pgtorii --help)
  -i, --input-file=FILE     read user:password lines from FILE
  -p, --prompt              prompt for the password
  -k, --key-file=FILE       read the key from the first line ($PGPOOLKEYFILE, pool_key beside pgpool.conf, or ~/.pgpoolkey)
  -K, --enc-key=KEY         encryption key
  -P, --prompt-for-key      prompt for the key
  -h, --help                show this help
)"};

const dialect pg_md5_dialect{
    ":f:i:u:pmh", pg_md5_options,
    R"(Prints the MD5 hash of a password for pcp.conf, or stores one in pool_passwd.

Usage:
  pg_md5 [OPTION]... PASSWORD
  pg_md5 [OPTION]... -p

With -p, the password is prompted for. Command-line arguments are visible to other users.

Options:
  -m, --md5auth             add or replace the user's entry in pool_passwd
  -u, --username=USER       user name (default: operating system user name)
  -f, --config-file=FILE    pgpool.conf, which names pool_passwd (default: see pgtorii --help)
  -i, --input-file=FILE     read user:password lines from FILE
  -p, --prompt              prompt for the password
  -h, --help                show this help
)"};

options parse_options(std::span<const std::string> arguments, const core::surroundings& around,
                      const dialect& spoken)
{
    options asked;
    const char* const no_arguments[] = {"pgtorii"};
    const auto usual = parse_command_line(no_arguments, around);
    asked.config_file = usual.config_file;
    asked.user = own_account().name;
    auto rest = read_options(
        arguments, spoken.short_options, spoken.long_options,
        [&asked](int found, const std::string& argument) { apply(found, argument, asked); },
        // Not the word itself, which may be a password.
        [](bool lacks_value, const std::string&) {
            throw refused{lacks_value ? "option requires an argument"
                                      : "invalid option: see --help"};
        });
    if (asked.wants_help) return asked;
    asked.has_named_key_file = !asked.key_file.empty() || !around.key_file.empty();
    if (asked.key_file.empty()) asked.key_file = core::default_key_file(asked.config_file, around);
    if (rest.size() > 1) throw refused{"too many arguments"};
    for (auto& each : rest) {
        asked.password.emplace(each);
        config::wipe(each);
    }
    check(asked);
    return asked;
}

}  // namespace pgtorii::admin::passwd
