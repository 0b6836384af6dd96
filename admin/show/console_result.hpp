#pragma once

#include "protocol/writer.hpp"

#include <concepts>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace pgtorii::admin {

/// A value in a table of the console. NULL also stands for what pgtorii does not measure.
class console_cell {
public:
    // These convert implicitly, so that a row is a plain list of values.
    // NOLINTBEGIN(google-explicit-constructor)
    console_cell(std::nullopt_t) {}
    console_cell(std::string text) : text_(std::move(text)) {}
    console_cell(std::string_view text) : text_(text) {}
    console_cell(const char* text) : text_(text) {}
    console_cell(std::integral auto number) : text_(std::to_string(+number)) {}
    template <class Value>
    console_cell(const std::optional<Value>& value)
    {
        if (value) *this = console_cell{*value};
    }
    // NOLINTEND(google-explicit-constructor)

    const std::optional<std::string>& text() const { return text_; }

private:
    std::optional<std::string> text_;
};

using console_row = std::vector<console_cell>;

/// The result of a SHOW command of the console.
struct console_result {
    /// Before a name, * marks a column that only console_extended_columns shows, and then + marks
    /// a number.
    std::vector<std::string> columns;
    std::vector<console_row> rows{};  ///< Each as long as `columns`.
};

/// Appends RowDescription, the rows and CommandComplete. Unless `is_extended`, a text that is NULL
/// is sent as an empty string.
void encode(const console_result& result, bool is_extended, protocol::message_buffer& out);

}  // namespace pgtorii::admin
