#pragma once

#include "admin/pcp_client/pcp_client_programs.hpp"

#include <cstdint>
#include <iosfwd>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::admin::pcp_client {

/// Returns `text` with escapes for all that could do something to a terminal but to begin a line.
/// Tabs and line ends stay: statements have them, and a value of Pgpool-II's pcp_pool_status.
std::string fit_for_terminal(std::string_view text);

/// The fields of a row, one after the other, fit for a terminal.
class row_reader {
public:
    explicit row_reader(std::string_view row);

    std::size_t size() const { return fields_.size(); }
    /// Throws refused if there are fewer fields.
    const std::string& operator[](std::size_t index) const;
    const std::string& next() { return (*this)[at_++]; }
    /// Throws refused if the next field is no number.
    std::int64_t next_number();
    double next_real();

private:
    std::vector<std::string> fields_;
    std::size_t at_ = 0;
};

/// The error of an answer that can't be.
refused invalid_response();

/// Prints values in one line; or verbosely, each in a line of its own behind its title, and an
/// empty line. There may be fewer values than titles.
void print_record(std::span<const std::string_view> titles, std::span<const std::string> values,
                  bool is_verbose, std::ostream& out);

}  // namespace pgtorii::admin::pcp_client
