#pragma once

#include "config/text/secret.hpp"
#include "core/options/command_line.hpp"

#include <cstdint>
#include <getopt.h>
#include <optional>
#include <span>
#include <stdexcept>
#include <string>

namespace pgtorii::admin::passwd {

/// A call that makes no sense, or that has failed: what() tells the user.
class refused : public std::runtime_error {
public:
    using std::runtime_error::runtime_error;
};

/// What a password becomes.
enum class form : std::uint8_t {
    aes,    ///< pg_enc's
    md5,    ///< pg_md5's with -m: with the user's name in it
    scram,  ///< a SCRAM-SHA-256 verifier
    pcp,    ///< pg_md5's without -m: for pcp.conf
};

struct options {
    form what = form::aes;
    bool updates = false;  ///< -m
    bool wants_help = false;
    bool asks_for_password = false;          ///< -p
    bool asks_for_key = false;               ///< -P
    std::optional<config::secret> key;       ///< -K
    std::string key_file;                    ///< -k, or from the surroundings; may be empty.
    bool has_named_key_file = false;         ///< By -k or $PGPOOLKEYFILE.
    std::string config_file;                 ///< -f
    std::string user;                        ///< -u
    std::string input_file;                  ///< -i
    std::optional<config::secret> password;  ///< The argument.
};

/// The options of one of the programs that make passwords.
struct dialect {
    const char* short_options;
    const ::option* long_options;
    const char* help;
};

extern const dialect verb_dialect;    ///< pgtorii passwd
extern const dialect pg_enc_dialect;  ///< pg_enc
extern const dialect pg_md5_dialect;  ///< pg_md5

/// Reads what stands behind the name of the program, or behind the word "passwd". Throws refused.
options parse_options(std::span<const std::string> arguments, const core::surroundings& around,
                      const dialect& spoken = verb_dialect);

}  // namespace pgtorii::admin::passwd
