#pragma once

#include <stdexcept>
#include <string>
#include <utility>

/// `pgtorii rejoin`: makes a stopped server a standby of the current primary.
namespace pgtorii::admin::rejoin {

/// A step has failed, or is refused.
struct failure : std::runtime_error {
    explicit failure(const std::string& message, std::string advice = {})
        : std::runtime_error(message),
          hint(std::move(advice))
    {
    }
    std::string hint;
};

/// pgtorii or the primary did not answer, or there is no primary.
struct no_primary : failure {
    using failure::failure;
};

/// The plan is to refuse, and no repetition will change that.
struct refusal : failure {
    using failure::failure;
};

struct directory_locked : failure {
    directory_locked(const std::string& message, bool could_start)
        : failure(message),
          could_start_as_primary(could_start)
    {
    }
    bool could_start_as_primary;
};

}  // namespace pgtorii::admin::rejoin
