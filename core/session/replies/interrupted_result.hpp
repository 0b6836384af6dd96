#pragma once

#include <cstddef>
#include <span>

namespace pgtorii::core {

/// A server that shuts down flushes the rows that it has buffered together with its FATAL error.
/// Removes such rows from `replies`, so that the read can still be retried, and returns the rest.
/// `replies` must start at a message boundary.
std::span<std::byte> remove_interrupted_result(std::span<std::byte> replies);

}  // namespace pgtorii::core
