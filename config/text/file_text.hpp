#pragma once

#include "config/text/problem.hpp"

#include <optional>
#include <string>
#include <string_view>

namespace pgtorii::config {

/// Splits a configuration file from any operating system into lines. A byte order mark is skipped.
/// A line ends with \n, with \r\n, or with \r if the file has no \n. The lines point into `bytes`,
/// which must outlive this object.
class file_text {
public:
    explicit file_text(std::string_view bytes);

    /// Returns an error if the file has an unsupported format, such as UTF-16, gzip or HTML. Such a
    /// file has no lines.
    const std::optional<problem>& refusal() const { return refusal_; }

    /// Returns the next line without its terminator, or nullopt at the end. A final newline does
    /// not begin another line.
    std::optional<std::string_view> next_line();

    /// Returns the text that next_line() has not consumed yet.
    std::string_view rest() const { return rest_; }
    /// Returns the line terminator of the file: \n or \r.
    char line_end() const { return line_end_; }

private:
    std::string_view rest_;
    std::optional<problem> refusal_;
    char line_end_ = '\n';
};

}  // namespace pgtorii::config
