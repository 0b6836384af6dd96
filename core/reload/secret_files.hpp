#pragma once

#include "config/load/config_file.hpp"
#include "core/options/command_line.hpp"
#include "core/reload/secret_watch.hpp"

#include <memory>
#include <string>

namespace pgtorii::core {

/// The files that secret_check_period follows. An error in one group does not hold up the other.
struct secret_digests {
    file_digests certificates;  ///< Includes keys and revocation lists.
    file_digests passwords;     ///< pool_passwd, its key, include_secrets, or auth_file.
};

/// Returns the digests of the files that `values` use, or none if secret_check_period is 0. Call it
/// before the files are loaded, so that no change is missed.
secret_digests digest_secret_files(const config::config_file& file, const config::settings& values,
                                   const command_line& invocation);

/// Reads the same files again. Blocks; any thread.
file_digests digest_again(file_digests files);

/// Returns a message if a file has lost its content or its end since `before`, or else an empty
/// string. Such a file is probably still being written.
std::string find_incomplete_file(const file_digests& before, const file_digests& now,
                                 const config::settings& values, const command_line& invocation);

/// Returns the settings without the TLS connections that a witness does not make.
std::shared_ptr<const config::settings> with_watchdog_tls_only(const config::settings& of);

}  // namespace pgtorii::core
