#pragma once

#include "config/text/secret.hpp"

#include <chrono>
#include <memory>
#include <string>
#include <string_view>

namespace pgtorii::ha {

using password_ptr = std::shared_ptr<const config::secret>;

/// The result of one run of server_password_command.
struct password_output {
    password_ptr password{};  ///< Null if the run has failed.
    std::chrono::seconds lifetime{};
    std::string failure{};  ///< Never quotes the output.
};

/// Parses a line with the password, and an optional line with its lifetime in seconds.
password_output parse_password_output(std::string_view text, std::chrono::seconds default_lifetime);

}  // namespace pgtorii::ha
