#include "core/login/login_rules.hpp"

#include "config/auth/password_cipher.hpp"
#include "config/auth/pool_passwd.hpp"
#include "config/parameters/definitions.hpp"
#include "config/pgbouncer/pgbouncer_import.hpp"
#include "config/text/text.hpp"
#include "core/base/absent_file.hpp"
#include "core/login/ldap_check.hpp"

#include <fmt/format.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/rand.h>

#include <algorithm>
#include <array>
#include <filesystem>
#include <fstream>
#include <ifaddrs.h>
#include <iterator>
#include <map>
#include <netinet/in.h>
#include <optional>
#include <stdexcept>

namespace pgtorii::core {

namespace {

using config::password_kind;
using config::severity;

constexpr const char* machine_id_path = "/etc/machine-id";

std::string content_of(const std::string& path)
{
    std::ifstream file{path};
    return {std::istreambuf_iterator<char>{file}, {}};
}

/// Follows from the machine's id, which nobody else is told, as machine-id(5) wants it: by a keyed
/// hash with a name of our own. Containers may have none: then from the private key of ssl_key.
/// Without either, it is of this process only.
std::string make_installation_secret(const config::settings& settings, const login_files& files)
{
    auto id = content_of(machine_id_path);
    constexpr std::size_t id_bytes = 32;  // else it says "uninitialized", or nothing
    if (id.size() < id_bytes && !settings.ssl_key.empty())
        id = content_of(std::filesystem::path{files.directory} / settings.ssl_key);
    if (id.size() < id_bytes) {
        static const auto drawn = [] {
            std::string made(id_bytes, '\0');
            if (RAND_bytes(reinterpret_cast<unsigned char*>(made.data()), id_bytes) != 1)
                throw std::runtime_error{"could not generate random numbers"};
            return made;
        }();
        id = drawn;
    }
    constexpr std::string_view purpose = "pgtorii: salts of SCRAM";
    std::array<unsigned char, EVP_MAX_MD_SIZE> made{};
    unsigned length = 0;
    ::HMAC(EVP_sha256(), id.data(), static_cast<int>(id.size()),
           reinterpret_cast<const unsigned char*>(purpose.data()), purpose.size(), made.data(),
           &length);
    return {reinterpret_cast<const char*>(made.data()), length};
}

std::optional<config::ip_address> address_of(const sockaddr* from)
{
    if (!from) return std::nullopt;
    if (from->sa_family == AF_INET) {
        const auto* const bytes = reinterpret_cast<const std::uint8_t*>(
            &reinterpret_cast<const sockaddr_in*>(from)->sin_addr);
        return config::ip_address{std::span<const std::uint8_t, 4>{bytes, 4}};
    }
    if (from->sa_family == AF_INET6) {
        const auto* const bytes = reinterpret_cast<const sockaddr_in6*>(from)->sin6_addr.s6_addr;
        return config::ip_address{std::span<const std::uint8_t, 16>{bytes, 16}};
    }
    return std::nullopt;
}

std::vector<config::hba_question::interface> interfaces_of_machine()
{
    std::vector<config::hba_question::interface> found;
    ifaddrs* list = nullptr;
    if (::getifaddrs(&list) != 0) return found;
    const std::unique_ptr<ifaddrs, void (*)(ifaddrs*)> owned{list, ::freeifaddrs};
    for (const auto* each = list; each; each = each->ifa_next) {
        const auto address = address_of(each->ifa_addr);
        const auto mask = address_of(each->ifa_netmask);
        if (!address || !mask) continue;
        if (const auto network = config::ip_network::of_mask(*address, *mask))
            found.push_back({*address, *network});
    }
    return found;
}

std::string path_in(const login_files& files, const std::string& name)
{
    return std::filesystem::path{files.directory} / name;
}

/// The clear text of an entry, or nothing.
std::optional<config::secret> clear_text_of(const config::password_entry& entry,
                                            const std::optional<config::secret>& key)
{
    if (entry.kind == password_kind::text) return entry.value.copy();
    if (entry.kind != password_kind::aes || !key) return std::nullopt;
    return config::decrypt_password(entry.value.view(), key->view());
}

credential_ptr credential_of(const config::password_entry& entry,
                             const std::optional<config::secret>& key)
{
    if (entry.kind == password_kind::md5 || entry.kind == password_kind::scram)
        return credential::of_stored(entry.value.view());
    const auto password = clear_text_of(entry, key);
    return password && !password->empty() ? credential::of_password(password->view()) : nullptr;
}

/// An unchanged entry keeps its credential, with the keys and pools that belong to it.
void add_entry(login_rules& rules, const login_rules* running, std::string user,
               credential_ptr known)
{
    auto entries = &login_rules::credentials;
    if (user.starts_with(config::server_user_prefix)) {
        user.erase(0, config::server_user_prefix.size());
        entries = &login_rules::server_credentials;
    }
    known->make_entry();
    if (running) {
        const auto old = (running->*entries).find(user);
        if (old != (running->*entries).end() && old->second->fingerprint() == known->fingerprint())
            known = old->second;
    }
    (rules.*entries).emplace(std::move(user), std::move(known));
}

template <class Outcome>
bool take(Outcome& from, std::vector<config::diagnostic>& remarks)
{
    const bool is_sound = !from.has_errors();
    std::ranges::move(from.diagnostics, std::back_inserter(remarks));
    return is_sound;
}

struct password_file {
    config::pool_passwd entries;
    std::optional<config::secret> key;
    bool is_sound = true;
};

/// pool_passwd and its key. That it isn't there is nothing to speak of: not everybody has users in
/// it. A file that is there, is needed and can't be used is an error, as with certificates.
password_file read_passwords(const config::settings& settings, const login_files& files,
                             std::vector<config::diagnostic>& remarks)
{
    password_file read;
    if (files.pgbouncer) {
        for (const auto& [user, entry] : files.pgbouncer->passwords.all())
            read.entries.add(user, {entry.kind, entry.value.copy()});
        return read;
    }
    const auto path = path_in(files, settings.pool_passwd);
    if (!settings.pool_passwd.empty() && !is_absent_file(path)) {
        auto outcome = config::load_pool_passwd(path);
        read.is_sound = take(outcome, remarks);
        read.entries = std::move(outcome.entries);
    }
    if (files.key.empty() || !needs_key(settings, read.entries)) return read;
    auto key = config::read_pool_key(files.key);
    read.is_sound = take(key, remarks) && read.is_sound;
    read.key = std::move(key.key);
    return read;
}

bool is_of_role(const config::auth_name& name)
{
    using kind = config::auth_name::kind;
    return name.what == kind::member || name.what == kind::same_role;
}

bool names_roles(const login_rules& rules)
{
    return std::ranges::any_of(rules.hba.records(),
                               [](const config::hba_record& each) {
                                   return std::ranges::any_of(each.databases, is_of_role) ||
                                          std::ranges::any_of(each.users, is_of_role);
                               }) ||
           std::ranges::any_of(rules.maps.entries(),
                               [](const auto& each) { return is_of_role(each.user); });
}

/// Only a warning, because the other authentication methods work without the library.
void check_ldap_library(const login_rules& rules, std::vector<config::diagnostic>& diagnostics)
{
    const auto record = std::ranges::find(rules.hba.records(), config::hba_method::ldap,
                                          &config::hba_record::method);
    if (record == rules.hba.records().end()) return;
    if (const auto failure = ldap_load_error()) {
        diagnostics.push_back({severity::warning, record->file, 0,
                               "LDAP authentication will fail: " + *failure,
                               "Install the package libldap2, libldap-2.5-0 or openldap."});
    }
}

/// Those whose passwords are known in clear have a verifier of ours.
std::uint32_t usual_iteration_count(const login_rules& rules)
{
    std::map<std::uint32_t, std::size_t> counts;
    for (const auto& [user, known] : rules.credentials) {
        const auto verifier = known->verifier();
        if (known->what() != credential::kind::md5)
            ++counts[verifier ? verifier->iteration_count : protocol::scram_iteration_count];
    }
    const auto most =
        std::ranges::max_element(counts, {}, &std::pair<const std::uint32_t, std::size_t>::second);
    return most == counts.end() ? protocol::scram_iteration_count : most->first;
}

/// Returns false if a file has an error.
bool add_pool_passwd(login_rules& rules, const config::settings& settings, const login_files& files,
                     const login_rules_ptr& running, login_rules_outcome& outcome)
{
    const auto passwords = read_passwords(settings, files, outcome.diagnostics);
    if (running && !running->credentials.empty() && !settings.pool_passwd.empty() &&
        passwords.is_sound && passwords.entries.all().empty()) {
        outcome.diagnostics.push_back({severity::warning, path_in(files, settings.pool_passwd), 0,
                                       "the password file is missing or empty",
                                       "Clients that rely on its passwords cannot log in."});
    }
    for (const auto& [user, entry] : passwords.entries.all()) {
        if (auto known = credential_of(entry, passwords.key)) {
            add_entry(rules, running.get(), user, std::move(known));
            continue;
        }
        std::string_view name = user;
        if (name.starts_with(config::server_user_prefix))
            name.remove_prefix(config::server_user_prefix.size());
        if (entry.kind == password_kind::aes && running && running->find_for_servers(name))
            outcome.has_lost_key = true;
        const bool lacks_key = entry.kind == password_kind::aes && !passwords.key;
        outcome.diagnostics.push_back(
            {severity::warning, path_in(files, settings.pool_passwd), 0,
             fmt::format("unable to decrypt password of user {} from pool_passwd",
                         config::in_quotes(user)),
             lacks_key ? "Verify that the pool key exists: -k, PGPOOLKEYFILE, pool_key beside "
                         "pgpool.conf, or ~/.pgpoolkey."
                       : "The password was not encrypted with this pool key."});
    }
    rules.iteration_count = usual_iteration_count(rules);
    return passwords.is_sound;
}

}  // namespace

bool needs_key(const config::settings& settings, const config::pool_passwd& entries)
{
    const auto is_sealed = [](const config::password_entry& entry) {
        return entry.kind == password_kind::aes;
    };
    return std::ranges::any_of(entries.all(),
                               [&](const auto& each) { return is_sealed(each.second); }) ||
           is_sealed(config::password_entry_of(settings.sr_check_password)) ||
           is_sealed(config::password_entry_of(settings.auth_password)) ||
           (settings.backend_discovery != config::discovery_source::off &&
            is_sealed(config::password_entry_of(settings.health_check_password))) ||
           is_sealed(config::password_entry_of(settings.recovery_password)) ||
           is_sealed(config::password_entry_of(settings.wd_lifecheck_password)) ||
           std::ranges::any_of(settings.backends, [&](const config::backend& each) {
               return is_sealed(config::password_entry_of(each.health_check_password));
           });
}

credential_ptr login_rules::find(std::string_view user) const
{
    const auto found = credentials.find(std::string{user});
    return found == credentials.end() ? nullptr : found->second;
}

credential_ptr login_rules::find_for_servers(std::string_view user,
                                             const config::database_definition* definition) const
{
    auto found = server_credentials.end();
    if (definition) found = server_credentials.find(fmt::format("{}/{}", definition->name, user));
    if (found == server_credentials.end()) found = server_credentials.find(std::string{user});
    return found == server_credentials.end() ? find(user) : found->second;
}

result<protocol::scram_verifier> login_rules::mock_verifier(std::string_view user) const
{
    return protocol::scram_verifier::mock(
        user,
        {reinterpret_cast<const unsigned char*>(installation_secret.data()),
         installation_secret.size()},
        iteration_count);
}

login_rules_outcome load_login_rules(const config::settings& settings, const login_files& files,
                                     const login_rules_ptr& running)
{
    login_rules_outcome outcome;
    auto made = std::make_shared<login_rules>();
    made->installation_secret = make_installation_secret(settings, files);
    made->interfaces = interfaces_of_machine();
    bool is_sound = true;
    if (files.pgbouncer) {
        made->hba = files.pgbouncer->hba;
        made->maps = files.pgbouncer->maps;
    } else if (settings.enable_pool_hba) {
        auto hba = config::load_pool_hba(files.hba, settings.ssl);
        is_sound = take(hba, outcome.diagnostics);
        made->hba = std::move(hba.rules);
        const auto ident_path = path_in(files, ident_file_name);
        if (!is_absent_file(ident_path)) {
            auto maps = config::load_ident_maps(ident_path);
            is_sound = take(maps, outcome.diagnostics) && is_sound;
            made->maps = std::move(maps.maps);
        }
    }
    check_ldap_library(*made, outcome.diagnostics);
    made->names_roles = names_roles(*made);
    if (add_pool_passwd(*made, settings, files, running, outcome) && is_sound)
        outcome.rules = std::move(made);
    return outcome;
}

login_rules_outcome reload_pool_passwd(const config::settings& settings, const login_files& files,
                                       const login_rules_ptr& running)
{
    // Rules that are converted from a pgbouncer.ini may list the users of its auth_file.
    if (files.pgbouncer) return load_login_rules(settings, files, running);
    login_rules_outcome outcome;
    auto made = std::make_shared<login_rules>(*running);
    made->credentials.clear();
    made->server_credentials.clear();
    if (add_pool_passwd(*made, settings, files, running, outcome)) outcome.rules = std::move(made);
    return outcome;
}

void apply_password_changes(
    const login_rules& running, const login_rules& next,
    const std::function<void(const credential&, std::string_view user)>& retire)
{
    for (const auto entries : {&login_rules::credentials, &login_rules::server_credentials}) {
        for (const auto& [user, earlier] : running.*entries) {
            const auto found = (next.*entries).find(user);
            const auto later = found == (next.*entries).end() ? nullptr : found->second;
            if (later == earlier || (later && later->replace(*earlier))) continue;
            retire(*earlier, user);
            // The entry may be for "definition/user", and either name may contain a slash.
            for (auto at = user.find('/'); at != user.npos; at = user.find('/', at + 1))
                retire(*earlier, std::string_view{user}.substr(at + 1));
        }
    }
}

void derive_ahead(const login_rules_ptr& rules, runtime::side_threads& where)
{
    auto due = std::make_shared<std::vector<std::pair<std::string, credential_ptr>>>();
    for (const auto& [user, known] : rules->credentials) {
        if (known->what() == credential::kind::password && !known->verifier())
            due->emplace_back(user, known);
    }
    // One at a time, so that clients who log in meanwhile don't wait for all of it.
    const auto next = std::make_shared<std::function<void()>>();
    *next = [due, rules, &where, weak = std::weak_ptr{next}] {
        if (due->empty()) return;
        const auto [user, known] = std::move(due->back());
        due->pop_back();
        if (const auto mock = rules->mock_verifier(user)) (void)known->make_verifier(mock->salt);
        if (const auto self = weak.lock()) (void)where.run([self] { (*self)(); });
    };
    (void)where.run([next] { (*next)(); });
}

void fill_in_check_passwords(config::settings& settings, const login_files& files,
                             const config::settings* running)
{
    std::vector<config::diagnostic> told_elsewhere;
    const auto passwords = read_passwords(settings, files, told_elsewhere);
    const auto has_lost_file = [&](const std::string& user) {
        return running && !settings.pool_passwd.empty() && passwords.entries.all().empty() &&
               std::ranges::count(running->users_from_pool_passwd, user) > 0;
    };
    const auto fill = [&](auto& fresh, const auto* old, auto user_member, auto password_member) {
        const std::string& user = fresh.*user_member;
        std::string& password = fresh.*password_member;
        const auto own = config::password_entry_of(password);
        if (!password.empty() && own.kind != password_kind::aes) return;
        const auto* entry = &own;
        const bool is_from_file = password.empty();
        if (is_from_file) {
            entry = passwords.entries.find(std::string{config::server_user_prefix} + user);
            if (!entry) entry = passwords.entries.find(user);
        }
        const auto clear = entry ? clear_text_of(*entry, passwords.key) : std::nullopt;
        const bool is_unreadable =
            !passwords.is_sound ||
            (entry ? is_from_file && entry->kind == password_kind::aes : has_lost_file(user));
        if (clear) {
            password = "TEXT" + std::string{clear->view()};
        } else if (entry && entry->kind == password_kind::md5) {
            password = entry->value.view();
        } else if (is_unreadable && old && old->*user_member == user) {
            password = old->*password_member;
        }
        if (is_from_file && !password.empty()) settings.users_from_pool_passwd.push_back(user);
    };
    using all = config::settings;
    fill(settings, running, &all::sr_check_user, &all::sr_check_password);
    fill(settings, running, &all::auth_user, &all::auth_password);
    fill(settings, running, &all::recovery_user, &all::recovery_password);
    fill(settings, running, &all::wd_lifecheck_user, &all::wd_lifecheck_password);
    if (settings.backend_discovery != config::discovery_source::off)
        fill(settings, running, &all::health_check_user, &all::health_check_password);
    for (std::size_t id = 0; id < settings.backends.size(); ++id) {
        const bool is_running = running && id < running->backends.size();
        fill(settings.backends[id], is_running ? &running->backends[id] : nullptr,
             &config::backend::health_check_user, &config::backend::health_check_password);
    }
}

}  // namespace pgtorii::core
