#pragma once

#include "admin/pcp_client/pcp_client_programs.hpp"

#include <cstdint>
#include <iosfwd>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::admin::pcp_client {

/// Escapes the control characters in `text`, except tabs and newlines. Those occur in statements,
/// and in one value of Pgpool-II's pcp_pool_status.
std::string escape_for_terminal(std::string_view text);

/// Reads the fields of a response row, with control characters escaped.
class row_reader {
public:
    explicit row_reader(std::string_view row);

    std::size_t size() const { return fields_.size(); }
    /// Throws `refused` if the field does not exist.
    const std::string& operator[](std::size_t index) const;
    const std::string& next() { return (*this)[at_++]; }
    /// Throws `refused` if the next field is not a number.
    std::int64_t next_number();
    double next_real();

private:
    std::vector<std::string> fields_;
    std::size_t at_ = 0;
};

/// Returns the exception for a malformed response.
refused invalid_response();

/// Prints the values on one line. In verbose mode, prints one line with a title for each value, and
/// then an empty line. There may be fewer values than titles.
void print_record(std::span<const std::string_view> titles, std::span<const std::string> values,
                  bool is_verbose, std::ostream& out);

}  // namespace pgtorii::admin::pcp_client
