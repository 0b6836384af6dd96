#include "config/text/file_text.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>

namespace pgtorii::config {
namespace {

constexpr std::string_view byte_order_mark = "\xef\xbb\xbf";

struct foreign_format {
    std::string_view head;
    std::string_view name;
    std::string_view advice;
};

constexpr std::string_view save_as_text = "Save the file as plain text in UTF-8.";
constexpr std::string_view save_as_utf8 = "Save the file as UTF-8.";
constexpr std::string_view unpack = "Decompress the file first.";

// UTF-32 must come first, because its byte order mark begins with that of UTF-16.
constexpr std::array foreign_formats{
    foreign_format{{"\xff\xfe\0\0", 4}, "in UTF-32", save_as_utf8},
    foreign_format{{"\0\0\xfe\xff", 4}, "in UTF-32", save_as_utf8},
    foreign_format{"\xff\xfe", "in UTF-16", save_as_utf8},
    foreign_format{"\xfe\xff", "in UTF-16", save_as_utf8},
    foreign_format{"\x1f\x8b", "compressed (gzip)", unpack},
    foreign_format{"BZh91AY&SY", "compressed (bzip2)", unpack},
    foreign_format{"\xfd\x37zXZ", "compressed (xz)", unpack},
    foreign_format{"PK\x03\x04", "a ZIP archive or a word processor document", save_as_text},
    foreign_format{"\xd0\xcf\x11\xe0", "a word processor document", save_as_text},
    foreign_format{"{\\rtf", "a word processor document (RTF)", save_as_text},
    foreign_format{"%PDF-", "a PDF document", save_as_text},
    foreign_format{"<!DOCTYPE", "a web page", "Download the raw file."},
    foreign_format{"<!doctype", "a web page", "Download the raw file."},
    foreign_format{"<html", "a web page", "Download the raw file."},
};

/// Detects UTF-16 without a byte order mark: in ASCII text, nearly every second byte is zero.
bool looks_like_utf16(std::string_view bytes)
{
    constexpr std::size_t sample_bytes = 512;
    constexpr std::size_t zeros_min = 4;
    const auto sample = bytes.substr(0, sample_bytes);
    std::array<std::size_t, 2> zeros{};
    for (std::size_t i = 0; i < sample.size(); ++i) zeros[i % 2] += sample[i] == '\0' ? 1 : 0;
    const auto [least, most] = std::minmax(zeros[0], zeros[1]);
    return least == 0 && most >= zeros_min && most * 3 >= sample.size();
}

/// Removes all leading byte order marks. Some programs add one each time they save a file.
std::string_view without_bom(std::string_view bytes)
{
    while (bytes.starts_with(byte_order_mark)) bytes.remove_prefix(byte_order_mark.size());
    return bytes;
}

std::optional<problem> detect_unsupported_format(std::string_view bytes)
{
    bytes = without_bom(bytes);  // an editor may have added a byte order mark to any format
    const auto refuse = [](std::string_view name, std::string_view advice) {
        return problem{fmt::format("the file is {}", name), std::string(advice)};
    };
    for (const auto& each : foreign_formats) {
        if (bytes.starts_with(each.head)) return refuse(each.name, each.advice);
    }
    if (looks_like_utf16(bytes)) return refuse("in UTF-16", save_as_utf8);
    return std::nullopt;
}

}  // namespace

file_text::file_text(std::string_view bytes)
    : rest_(bytes),
      refusal_(detect_unsupported_format(bytes))
{
    if (refusal_) rest_ = {};
    rest_ = without_bom(rest_);
    if (!rest_.contains('\n') && rest_.contains('\r')) line_end_ = '\r';
    // DOS editors end a file with Ctrl-Z.
    constexpr char text_end = '\x1a';
    if (rest_.size() > 1 && rest_.back() == text_end && rest_[rest_.size() - 2] == line_end_)
        rest_.remove_suffix(1);
}

std::optional<std::string_view> file_text::next_line()
{
    if (rest_.empty()) return std::nullopt;
    const auto end = rest_.find(line_end_);
    auto line = rest_.substr(0, end);
    rest_.remove_prefix(end == rest_.npos ? rest_.size() : end + 1);
    while (line.ends_with('\r')) line.remove_suffix(1);  // converting to CRLF twice leaves two
    return line;
}

}  // namespace pgtorii::config
