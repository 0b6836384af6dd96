#include "core/base/base64.hpp"

#include <catch2/catch.hpp>

using namespace pgtorii;

TEST_CASE("Base64 encodes and decodes the test vectors of RFC 4648")
{
    const std::vector<unsigned char> all{'f', 'o', 'o', 'b', 'a', 'r'};
    std::vector<unsigned char> bytes;
    CHECK(to_base64(bytes).empty());
    for (const std::string text : {"Zg==", "Zm8=", "Zm9v", "Zm9vYg==", "Zm9vYmE=", "Zm9vYmFy"}) {
        bytes.push_back(all[bytes.size()]);
        CHECK(to_base64(bytes) == text);
        CHECK(from_base64(text) == bytes);
    }
}

TEST_CASE("Only the lenient decoder accepts base64 that is not canonical")
{
    for (const auto* const text : {"Zh==", "Z=9v", "  Zm9v\r\n"}) {
        CHECK(from_lenient_base64(text));
        CHECK_FALSE(from_base64(text));
    }
    for (const auto* const text : {"", "Zg", "Zm 9", "Zm9\xff", "   ="})
        CHECK_FALSE(from_lenient_base64(text));
}
