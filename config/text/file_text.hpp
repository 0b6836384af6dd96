#pragma once

#include "config/text/problem.hpp"

#include <optional>
#include <string>
#include <string_view>

namespace pgtorii::config {

/// The lines of a configuration file, as editors of all systems save it: a byte order mark is
/// skipped, and a line ends with \n, \r\n, or \r where the file has no \n. Views into `bytes`,
/// which must outlive it.
class file_text {
public:
    explicit file_text(std::string_view bytes);

    /// The bytes are no text that can be read here (UTF-16, a compressed file, a web page): what
    /// they are, and what to do. There are no lines then.
    const std::optional<problem>& refusal() const { return refusal_; }

    /// The next line without its end, or nullopt behind the last one. A newline that ends the file
    /// begins no line.
    std::optional<std::string_view> next_line();

    /// All that next_line() has not returned yet.
    std::string_view rest() const { return rest_; }
    /// What ends a line of `rest()`: \n or \r.
    char line_end() const { return line_end_; }

private:
    std::string_view rest_;
    std::optional<problem> refusal_;
    char line_end_ = '\n';
};

}  // namespace pgtorii::config
