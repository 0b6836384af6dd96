#pragma once

#include "config/auth/ident_map.hpp"
#include "config/auth/pool_hba.hpp"
#include "config/auth/pool_passwd.hpp"
#include "config/load/config_file.hpp"
#include "config/parameters/settings.hpp"
#include "config/text/problem.hpp"
#include "core/login/credential.hpp"
#include "core/runtime/loop/side_threads.hpp"
#include "protocol/scram_keys.hpp"

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

namespace pgtorii::core {

inline constexpr const char* ident_file_name = "pool_ident.conf";

/// Where the files of authentication are. Names in pgpool.conf are relative to its directory.
struct login_files {
    std::string directory;
    std::string hba;
    std::string key;  ///< .pgpoolkey; empty: there is none.
    /// If set, it takes the place of all these files.
    std::shared_ptr<const config::pgbouncer_access> pgbouncer{};
};

/// Who may log in and how, as the files say it. Immutable; a reload makes another one.
struct login_rules {
    config::pool_hba hba;  ///< Empty unless enable_pool_hba is on.
    config::ident_maps maps;
    std::unordered_map<std::string, credential_ptr> credentials;  ///< pool_passwd, by user.
    /// Its entries that are for servers only, by user without config::server_user_prefix.
    std::unordered_map<std::string, credential_ptr> server_credentials;
    std::vector<config::hba_question::interface> interfaces;  ///< Of this machine.
    bool names_roles = false;  ///< A record or map is for the members of a role.
    /// Makes the salts of those who have no secret here look like the others': the same after a
    /// restart, and unknown elsewhere.
    std::string installation_secret;
    /// Of most users here: what those who have no secret are told, too.
    std::uint32_t iteration_count = protocol::scram_iteration_count;

    /// For a user without a secret here, and the salt of one whose password is known in clear.
    result<protocol::scram_verifier> mock_verifier(std::string_view user) const;

    /// Null: pool_passwd has none for this user.
    credential_ptr find(std::string_view user) const;
    /// For a user that pgtorii chooses: the entry that is for servers only, else the usual one. One
    /// for "definition/user" comes first.
    credential_ptr find_for_servers(std::string_view user,
                                    const config::database_definition* definition = nullptr) const;
};

using login_rules_ptr = std::shared_ptr<const login_rules>;

struct login_rules_outcome {
    login_rules_ptr rules;  ///< Null: there are errors.
    std::vector<config::diagnostic> diagnostics;
    bool has_lost_key = false;  ///< The entry of a user of the running rules cannot be decrypted.
};

/// Reads pool_hba.conf (if enable_pool_hba is on), pool_ident.conf and pool_passwd. `running`: the
/// rules until now; secrets that are the same keep what has been derived and learned for them.
login_rules_outcome load_login_rules(const config::settings& settings, const login_files& files,
                                     const login_rules_ptr& running = nullptr);

/// Reads only pool_passwd and its key, and keeps the rest of `running`.
login_rules_outcome reload_pool_passwd(const config::settings& settings, const login_files& files,
                                       const login_rules_ptr& running);

/// Makes open sessions use the changed passwords of `next`, which no worker may have yet. `retire`
/// gets the entries of `running` that have no successor.
void apply_password_changes(
    const login_rules& running, const login_rules& next,
    const std::function<void(const credential&, std::string_view user)>& retire);

/// Whether something is encrypted with the key. Else it does not matter what its file is like.
bool needs_key(const config::settings& settings, const config::pool_passwd& entries);

/// Makes the verifiers of all whose passwords are known in clear, one after the other: the first
/// login of a user would else take longer than a stranger's.
void derive_ahead(const login_rules_ptr& rules, runtime::side_threads& where);

/// Passwords of checks that pgpool.conf leaves to pool_passwd (sr_check_password and its like).
/// One that cannot be read or decrypted at a reload keeps its `running` value, because a failover
/// needs the checks.
void fill_in_check_passwords(config::settings& settings, const login_files& files,
                             const config::settings* running = nullptr);

}  // namespace pgtorii::core
