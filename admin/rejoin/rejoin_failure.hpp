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

}  // namespace pgtorii::admin::rejoin
