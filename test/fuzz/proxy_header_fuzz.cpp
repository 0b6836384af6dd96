#include "protocol/byte_reader.hpp"
#include "protocol/proxy_header.hpp"
#include "test/fuzz/pieces.hpp"

#include <fmt/format.h>

using namespace pgtorii::fuzz;
using namespace pgtorii::protocol;

/// libFuzzer's entry: the first bytes of a connection. The result must not depend on how many of
/// them have arrived.
extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size)
{
    using kind = proxy_header::kind;
    const auto input = std::as_bytes(std::span{data, size});
    const auto whole = parse_proxy_header(input);
    const bool is_valid = whole.what == kind::local || whole.what == kind::proxied;
    require(is_valid == (whole.size > 0));
    for (std::size_t count = 0; count <= std::min(size, proxy_line_bytes_max); ++count) {
        const auto part = parse_proxy_header(copy_of(input.first(count)));
        if (part.what == kind::need_more)
            require(count < proxy_line_bytes_max && (!is_valid || count < whole.size));
        else
            require(part == whole);
    }
    if (whole.what != kind::proxied) return 0;
    const auto line =
        fmt::format("PROXY TCP{0} {1} {1} {2} 1\r\n",
                    whole.host.find(':') == std::string::npos ? 4 : 6, whole.host, whole.port);
    const auto again = parse_proxy_header(as_byte_span(line));
    require(again.host == whole.host && again.port == whole.port);
    return 0;
}
