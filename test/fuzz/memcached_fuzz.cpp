// Fuzzes memcached's replies and the contents of its items. The first byte chooses how the input is
// split into pieces.

#include "core/cache/memcached_replies.hpp"
#include "core/cache/sealed_result.hpp"
#include "protocol/byte_reader.hpp"
#include "test/fuzz/pieces.hpp"

#include <fmt/format.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

#include <array>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

using namespace pgtorii;
using namespace pgtorii::core;
using namespace pgtorii::fuzz;
using protocol::as_byte_span;
using protocol::as_text;

namespace {

struct parsed_replies {
    std::vector<memcached_response::values> answers;
    bool is_broken = false;
    friend bool operator==(const parsed_replies&, const parsed_replies&) = default;
};

parsed_replies parse_pieces(const std::vector<bytes>& pieces)
{
    parsed_replies all;
    memcached_response answer;
    std::string input;
    for (const auto piece : pieces) {
        input += as_text(piece);
        while (answer.take(input)) {
            require(!answer.is_broken());
            all.answers.push_back(answer.found());
            answer = {};
        }
        all.is_broken = answer.is_broken();
        if (all.is_broken) break;
    }
    return all;
}

/// Checks that every split yields the same values, and that each lay between two line ends.
void check_answers(std::string_view text, std::uint8_t seed)
{
    const auto all = parse_pieces({as_byte_span(text)});
    require(all == parse_pieces(pieces_of(as_byte_span(text), seed)));
    for (const auto& answer : all.answers) {
        for (const auto& [name, value] : answer) {
            require(text.find(fmt::format("VALUE {} ", name)) != text.npos);
            require(text.find(fmt::format("{}\r\n{}\r\n", value.size(), value)) != text.npos);
        }
    }
}

/// Checks that no part of a value is mistaken for a keyword of the protocol.
void check_value(std::string_view value, std::uint8_t seed)
{
    const auto text = fmt::format("VALUE name 0 {}\r\n{}\r\nEND\r\nEND\r\n", value.size(), value);
    const parsed_replies wanted{.answers = {{{"name", std::string{value}}}, {}}};
    require(parse_pieces(pieces_of(as_byte_span(text), seed)) == wanted);
}

/// Checks that a signed result opens only unaltered, and with the same name, key, versions and
/// secret.
void check_signed_round_trip(std::string_view text, std::uint8_t seed)
{
    const std::vector<std::string> versions{"1", "2"};
    const auto cut = text.size() * seed / 256;
    cached_result result;
    result.description = text.substr(0, cut);
    result.rows = text.substr(cut);
    auto sealed = seal("name", "key", versions, result, "secret");
    const auto opened = open_sealed("name", "key", versions, sealed, "secret");
    require(opened && opened->description == result.description && opened->rows == result.rows);
    require(!open_sealed("other", "key", versions, sealed, "secret"));
    require(!open_sealed("name", "other", versions, sealed, "secret"));
    require(!open_sealed("name", "key", {"1", "3"}, sealed, "secret"));
    require(!open_sealed("name", "key", versions, sealed, "other"));
    sealed[(sealed.size() - 1) * seed / 255] ^= 1;
    require(!open_sealed("name", "key", versions, sealed, "secret"));
    require(!open_sealed("name", "key", versions, text, "secret"));
}

/// Checks that even with a valid signature, only the output of seal() is accepted.
void check_arbitrary_signed_body(std::string_view body)
{
    const std::string_view secret = "secret";
    const auto text = fmt::format("name{}{}", '\0', body);
    std::array<unsigned char, 32> mac{};
    ::HMAC(EVP_sha256(), secret.data(), static_cast<int>(secret.size()),
           reinterpret_cast<const unsigned char*>(text.data()), text.size(), mac.data(), nullptr);
    const auto sealed = std::string{body}.append(mac.begin(), mac.end());
    if (const auto opened = open_sealed("name", "key", {"1", "2"}, sealed, secret))
        require(seal("name", "key", {"1", "2"}, *opened, secret) == sealed);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size)
{
    if (size == 0) return 0;
    const std::string_view text{reinterpret_cast<const char*>(data) + 1, size - 1};
    check_answers(text, data[0]);
    check_value(text, data[0]);
    check_signed_round_trip(text, data[0]);
    check_arbitrary_signed_body(text);
    return 0;
}
