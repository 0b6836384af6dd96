#pragma once

#include <cstddef>

namespace pgtorii::core {

struct prepared_statement;

/// Counts the memory of one session's named statements, for prepared_statement_memory_max. Facts
/// that several statements share count once in the total of all sessions.
class statement_memory {
public:
    void add(const prepared_statement& statement);
    /// Takes back add().
    void remove(const prepared_statement& statement);

    std::size_t bytes() const { return bytes_; }
    /// Any thread.
    static std::size_t total_bytes();

private:
    std::size_t bytes_ = 0;
};

}  // namespace pgtorii::core
