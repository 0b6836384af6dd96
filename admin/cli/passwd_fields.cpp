#include "admin/cli/passwd_fields.hpp"

#include "admin/cli/blocking.hpp"
#include "admin/cli/server_challenge.hpp"
#include "config/auth/password_cipher.hpp"
#include "config/load/load.hpp"
#include "config/text/file_text.hpp"
#include "config/text/secret_file.hpp"
#include "config/text/text.hpp"
#include "core/login/login_rules.hpp"
#include "core/runtime/tls/tls_loading.hpp"
#include "ha/client/probe_io.hpp"
#include "protocol/authentication.hpp"
#include "protocol/pcp_packet.hpp"
#include "protocol/scram_keys.hpp"

#include <fmt/format.h>

#include <cstring>
#include <fcntl.h>
#include <filesystem>
#include <ostream>
#include <pwd.h>
#include <sys/stat.h>
#include <system_error>
#include <unistd.h>

namespace pgtorii::admin::passwd {

namespace {

using config::secret;

constexpr std::size_t input_bytes_max = 16 << 20;

secret key_of(const options& opts, const secret_prompt& prompt, std::ostream& terminal)
{
    if (opts.asks_for_key) {
        auto typed = prompt("encryption key: ");
        if (!typed || typed->empty()) throw refused{"encryption key not provided"};
        return std::move(*typed);
    }
    if (opts.key) return opts.key->copy();
    if (opts.key_file.empty()) throw refused{"encryption key not provided"};
    auto read = config::read_pool_key(opts.key_file);
    for (const auto& each : read.diagnostics) terminal << config::to_text(each) << '\n';
    if (!read.key)
        throw refused{fmt::format("encryption key not provided: no key found in {}; put a line of "
                                  "random text in that file, or specify the key file with -k",
                                  config::in_quotes(opts.key_file))};
    return std::move(*read.key);
}

config::settings settings_in(const std::string& config_file)
{
    std::error_code access_error;  // load_file() reports an access error
    if (!std::filesystem::exists(config_file, access_error) && !access_error)
        throw refused{fmt::format("file {} does not exist; specify pgpool.conf with -f",
                                  config::in_quotes(config_file))};
    auto outcome = config::load_file(config_file);
    for (const auto& each : outcome.diagnostics) {
        if (each.level == config::severity::error) throw refused{config::to_text(each)};
    }
    if (outcome.values.pool_passwd.empty())
        throw refused{fmt::format("pool_passwd is disabled in {}", config::in_quotes(config_file))};
    return std::move(outcome.values);
}

std::string pool_passwd_path(const std::string& config_file)
{
    return std::filesystem::path{config_file}.parent_path() / settings_in(config_file).pool_passwd;
}

/// When run as root, creates `path` so that the user of the pgtorii service can read it. An
/// existing file is not changed.
void create_for_service(const std::string& path, const std::string& config_file)
{
    struct stat config_status{};
    if (::geteuid() != 0 || ::stat(config_file.c_str(), &config_status) != 0) return;
    if (config_status.st_uid != 0 || config_status.st_gid != 0) {
        config::create_file_like(path, config_file);
        return;
    }
    std::error_code ignored;
    const auto directory = std::filesystem::canonical(config_file, ignored).parent_path();
    const auto* const service = ::getpwnam("postgres");
    if (!service ||
        (directory != core::own_directory && directory != core::configuration_directory &&
         directory != core::rpm_directory))
        return;
    const int file = ::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (file < 0) return;
    if (::fchown(file, 0, service->pw_gid) == 0) ::fchmod(file, 0640);
    ::close(file);
}

void refuse_if_failed(const std::optional<config::problem>& failure)
{
    if (!failure) return;
    const bool is_denied = failure->message.ends_with(std::strerror(EACCES));
    throw refused{failure->message +
                  (is_denied ? "; run this as root, or as the owner of the directory" : "")};
}

/// Returns the salt and iteration count of the user's verifier on the first server that requests
/// SCRAM. Also tests the password there, because a typo cannot be detected later from the verifier.
std::optional<protocol::scram_client::derivation>
fetch_scram_salt(const config::settings& values, std::string_view user, const secret& password)
{
    runtime::tls_context_ptr tls;
    try {
        tls = runtime::load_tls_now(std::make_shared<const config::settings>(values)).servers;
    } catch (const runtime::tls_failure& error) {
        throw refused{error.what()};
    }
    for (auto node : ha::cluster_config_of(values).nodes) {
        if (!node.is_configured) continue;
        node.login.user = user;
        auto challenge = run_blocking<server_challenge>(
            [&](runtime::executor executor) { return read_auth_challenge(executor, node, tls); });
        if (!challenge.scram) continue;
        node.login.password = password.view();
        node.health_login = node.login;
        const auto probed = run_blocking<ha::observation>([&](runtime::executor executor) {
            return probe_once(executor, node, ha::look_for::life, tls);
        });
        if (probed.sqlstate == "28P01")
            throw refused{fmt::format("password authentication failed on node {} for user {}",
                                      node.id, config::in_quotes(user))};
        return std::move(challenge.scram);
    }
    return std::nullopt;
}

password_line parse_password_line(std::string_view line)
{
    const auto colon = line.find(':');
    password_line output;
    if (line.empty()) {
        output.what = password_line::kind::blank;
    } else if (colon == line.npos || colon == 0 || colon + 1 == line.size()) {
        output.what = password_line::kind::invalid;
    } else {
        output.user = line.substr(0, colon);
        output.password = secret{line.substr(colon + 1)};
        check_user(output.user);
    }
    return output;
}

}  // namespace

password_encoder::password_encoder(const options& opts, const secret_prompt& prompt,
                                   std::ostream& terminal)
    : form_(opts.what),
      key_(opts.what == form::aes ? key_of(opts, prompt, terminal) : secret{}),
      config_file_(opts.updates ? opts.config_file : ""),
      terminal_(terminal)
{
}

/// Returns a SCRAM verifier for pool_passwd. It works only with servers that store the identical
/// one, so it must use their salt.
secret password_encoder::make_verifier(std::string_view user, const secret& password) const
{
    const auto values = config_file_.empty() ? config::settings{} : settings_in(config_file_);
    if (const auto wanted = fetch_scram_salt(values, user, password)) {
        const auto keys =
            protocol::derive_scram_keys(password.view(), wanted->salt, wanted->iteration_count);
        if (!keys) return {};
        const std::string salt(wanted->salt.begin(), wanted->salt.end());
        const auto output =
            protocol::scram_verifier::from_keys(*keys, salt, wanted->iteration_count);
        return output ? secret{output->to_text()} : secret{};
    }
    if (!values.backends.empty() || values.backend_discovery != config::discovery_source::off) {
        terminal_ << fmt::format(
            "WARNING: no server requested SCRAM authentication for user {}: the verifier has a new "
            "salt, and will not work with a server that requires SCRAM\n",
            config::in_quotes(user));
    }
    const auto output = protocol::scram_verifier::from_password(password.view());
    return output ? secret{output->to_text()} : secret{};
}

secret password_encoder::make(std::string_view user, const secret& password) const
{
    if (password.empty())
        throw refused{fmt::format("password of user {} is empty", config::in_quotes(user))};
    switch (form_) {
    case form::aes:
        if (const auto encrypted = config::encrypt_password(password.view(), key_.view()))
            return secret{"AES" + *encrypted};
        break;
    case form::md5:
        if (const auto hash = protocol::md5_verifier(user, password.view())) return secret{*hash};
        break;
    case form::scram:
        if (auto output = make_verifier(user, password); !output.empty()) return output;
        break;
    case form::pcp:
        if (const auto hash = protocol::pcp_stored_hash(password.view()); !hash.empty())
            return secret{hash};
        break;
    }
    throw refused{"could not perform cryptographic operation: OpenSSL reported an error"};
}

std::vector<password_line> read_password_lines(const std::string& path)
{
    const auto refuse = [&path](std::string_view why) {
        return refused{fmt::format("could not read {}: {}", config::in_quotes(path), why)};
    };
    const auto file = config::read_secret_file(path, input_bytes_max);
    if (file.failure != 0 || file.is_cut)
        throw refuse(std::strerror(file.is_cut ? EFBIG : file.failure));
    config::file_text text(file.bytes.view());
    if (text.refusal()) throw refuse(text.refusal()->message);
    std::vector<password_line> output;
    while (const auto next = text.next_line()) {
        output.push_back(parse_password_line(*next));
        output.back().number = output.size();
    }
    return output;
}

secret password_of(const options& opts, const secret_prompt& prompt, std::string_view label)
{
    auto password = opts.password ? std::optional{opts.password->copy()} : prompt(label);
    if (!password) throw refused{"no password supplied"};
    return std::move(*password);
}

void check_user(std::string_view user)
{
    if (user.empty() || user.find_first_of(std::string_view{"\n\r\0", 3}) != user.npos)
        throw refused{
            fmt::format("user name {} is not valid in pool_passwd", config::in_quotes(user))};
}

void write_pool_passwd(const std::string& config_file,
                       std::span<const config::password_change> output)
{
    const auto path = pool_passwd_path(config_file);
    create_for_service(path, config_file);
    refuse_if_failed(config::update_pool_passwd(path, output));
}

void create_key_if_missing(options& opts, std::ostream& terminal)
{
    std::error_code ignored;
    if (opts.key || opts.asks_for_key || opts.has_named_key_file ||
        std::filesystem::exists(opts.key_file, ignored))
        return;
    const auto passwords = pool_passwd_path(opts.config_file);
    // A new key file would take precedence over the key that encrypted the existing passwords.
    if (core::needs_key(settings_in(opts.config_file), config::load_pool_passwd(passwords).entries))
        throw refused{
            fmt::format("encryption key not provided: no key found in {}; specify the key of the "
                        "existing passwords with -k, for example ~postgres/.pgpoolkey",
                        config::in_quotes(opts.key_file))};
    const auto key = config::random_secret();
    if (!key) throw refused{"could not perform cryptographic operation: OpenSSL reported an error"};
    const auto path = std::filesystem::path{opts.config_file}.parent_path() / core::key_file_name;
    create_for_service(passwords, opts.config_file);
    const bool has_passwords = std::filesystem::exists(passwords, ignored);
    config::create_file_like(path, has_passwords ? passwords : opts.config_file);
    refuse_if_failed(config::replace_file(path, std::string{key->view()} + '\n'));
    config::create_file_like(passwords, path);
    opts.key_file = path;
    terminal << fmt::format("created new encryption key in {}\n", config::in_quotes(opts.key_file));
}

}  // namespace pgtorii::admin::passwd
