#include "core/links/pending_output.hpp"

#include <catch2/catch.hpp>

#include <cstddef>
#include <string>
#include <string_view>

namespace {

std::string_view text_of(std::span<const std::byte> bytes)
{
    return {reinterpret_cast<const char*>(bytes.data()), bytes.size()};
}

template <class Output>
void check_order()
{
    const std::string_view sample = "what was told";
    Output output;
    CHECK(output.is_empty());
    output.append({});
    CHECK(output.is_empty());
    output.append(std::as_bytes(std::span{sample}).first(4));
    output.consume(2);
    output.append(std::as_bytes(std::span{sample}).subspan(4));
    CHECK(text_of(output.bytes()) == "at was told");
    output.consume(output.bytes().size());
    CHECK(output.is_empty());
    CHECK(output.bytes().empty());
    output.append(std::as_bytes(std::span{sample}));
    CHECK(text_of(output.bytes()) == sample);
    output.clear();
    CHECK(output.is_empty());
}

}  // namespace

TEST_CASE("Output that the socket has not accepted is sent once and in order")
{
    check_order<pgtorii::core::pending_output>();
    check_order<pgtorii::core::lazy_output>();
}
