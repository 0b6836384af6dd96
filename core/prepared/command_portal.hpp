#pragma once

#include "protocol/pg_error.hpp"
#include "protocol/writer.hpp"

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

namespace pgtorii::core {

/// A portal for a command that pgtorii answers itself, such as SHOW POOL_NODES. It converts the
/// command's replies to a simple Query into those of the extended protocol. No I/O.
class command_portal {
public:
    /// Takes the columns from the RowDescription at the head of `replies`, if there is one. Their
    /// types are text, bigint or numeric.
    explicit command_portal(std::span<const std::byte> replies);

    /// Applies the result formats of a Bind. Returns PostgreSQL's error if they do not fit.
    std::optional<protocol::pg_error> set_formats(std::span<const std::uint16_t> formats);
    /// Appends RowDescription or NoData.
    void describe(protocol::message_buffer& out) const;
    bool returns_rows() const { return !columns_.empty(); }

    bool has_run() const { return has_run_; }
    /// Stores the replies of the command. No value may be NULL.
    void set_result(std::vector<std::byte> replies);
    /// Appends the replies to an Execute. A limit of zero means all rows. Requires has_run().
    void fetch(std::uint32_t row_count_max, protocol::message_buffer& out);

private:
    struct column {
        std::string name;
        std::uint32_t type = 0;
        bool is_binary = false;
    };
    void append_row(std::span<const std::byte> body, protocol::message_buffer& out) const;

    std::vector<column> columns_;
    std::vector<std::byte> replies_;
    std::size_t fetched_bytes_ = 0;
    bool has_run_ = false;
};

}  // namespace pgtorii::core
