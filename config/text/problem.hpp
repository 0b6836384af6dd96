#pragma once

#include <boost/assert/source_location.hpp>

#include <stdexcept>
#include <string>

namespace pgtorii::config {

/// What is wrong with a value, and what would be right: a sentence, or empty.
struct problem {
    std::string message;
    std::string hint;
};

/// Boost calls this when a result that holds an error is asked for its value.
[[noreturn]] inline void throw_exception_from_error(const problem& error,
                                                    const boost::source_location&)
{
    throw std::logic_error{error.message};
}

}  // namespace pgtorii::config
