#include "core/session/replies/replies.hpp"

#include "protocol/byte_reader.hpp"

#include <catch2/catch.hpp>

#include <string>

TEST_CASE("Only the rows that arrive with a shutdown are removed")
{
    using namespace std::string_literals;
    const auto frame = [](char type, const std::string& body) {
        return type + "\0\0\0"s + static_cast<char>(body.size() + 4) + body;
    };
    const auto remaining = [](std::string replies) {
        return std::string{pgtorii::protocol::as_text(
            pgtorii::core::remove_interrupted_result(std::as_writable_bytes(std::span{replies})))};
    };
    const auto bound = frame('2', "");
    const auto row = frame('D', "\0\0"s);
    const auto shutdown = frame('E', "SFATAL\0VFATAL\0C57P01\0\0"s);
    const auto whole = bound + row + row + frame('C', "SELECT 2\0"s) + shutdown;
    CHECK(remaining(whole) == bound + shutdown);
    CHECK(remaining(row + shutdown) == shutdown);

    for (const auto& kept :
         {shutdown, row + frame('C', "INSERT 0 1\0"s) + shutdown, frame('Z', "I") + row + shutdown,
          row + "D\0\0\0\0"s + shutdown, row + frame('E', "SERROR\0VERROR\0C57P01\0\0"s),
          row + frame('E', "SFATAL\0VFATAL\0C25P04\0\0"s)})
        CHECK(remaining(kept) == kept);
    for (std::size_t size = 0; size < whole.size(); ++size)
        CHECK(remaining(whole.substr(0, size)) == whole.substr(0, size));
}
