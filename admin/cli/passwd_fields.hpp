#pragma once

#include "admin/cli/passwd_options.hpp"
#include "admin/cli/secret_prompt.hpp"
#include "config/auth/pool_passwd.hpp"
#include "config/text/secret.hpp"

#include <cstddef>
#include <cstdint>
#include <iosfwd>
#include <span>
#include <string>
#include <string_view>
#include <vector>

/// Converts passwords to the fields of pool_passwd and pcp.conf. All functions throw `refused`.
namespace pgtorii::admin::passwd {

/// Hashes or encrypts passwords, using the same key for all.
class password_encoder {
public:
    /// Reads or prompts for the key if the format needs one. Writes diagnostics about the key file
    /// to `terminal`.
    password_encoder(const options& opts, const secret_prompt& prompt, std::ostream& terminal);

    config::secret make(std::string_view user, const config::secret& password) const;

private:
    config::secret make_verifier(std::string_view user, const config::secret& password) const;

    form form_;
    config::secret key_;
    std::string config_file_;  // names the servers to get SCRAM salts from; may be empty
    std::ostream& terminal_;
};

/// A user:password line of an input file.
struct password_line {
    enum class kind : std::uint8_t { pair, blank, invalid };

    /// The line number, starting at 1.
    std::size_t number = 0;
    kind what = kind::pair;
    std::string user;
    config::secret password;
};

/// Reads lines of user:password.
std::vector<password_line> read_password_lines(const std::string& path);

/// Returns the password from the command line, or else prompts for it.
config::secret password_of(const options& opts, const secret_prompt& prompt,
                           std::string_view label);

/// Rejects a user name that is empty or contains a line break or NUL.
void check_user(std::string_view user);

/// Creates pool_key beside pgpool.conf, if there is no key yet and nothing is encrypted.
void create_key_if_missing(options& opts, std::ostream& terminal);

/// Writes the entries to the pool_passwd file that pgpool.conf names.
void write_pool_passwd(const std::string& config_file,
                       std::span<const config::password_change> output);

}  // namespace pgtorii::admin::passwd
