#include "routing/sql/text_digest.hpp"

#include <bit>
#include <cstddef>
#include <cstring>

namespace pgtorii::routing {

namespace {

struct sip_state {
    std::uint64_t v0, v1, v2, v3;

    [[gnu::always_inline]] void round()
    {
        v0 += v1;
        v2 += v3;
        v1 = std::rotl(v1, 13) ^ v0;
        v3 = std::rotl(v3, 16) ^ v2;
        v0 = std::rotl(v0, 32) + v3;
        v2 += v1;
        v1 = std::rotl(v1, 17) ^ v2;
        v3 = std::rotl(v3, 21) ^ v0;
        v2 = std::rotl(v2, 32);
    }
    [[gnu::always_inline]] void absorb(std::uint64_t word)
    {
        v3 ^= word;
        round();
        v0 ^= word;
    }
    [[gnu::always_inline]] std::uint64_t squeeze()
    {
        round();
        round();
        round();
        return v0 ^ v1 ^ v2 ^ v3;
    }
};

}  // namespace

text_digest digest_of(std::string_view text, const std::array<std::uint64_t, 2>& secret)
{
    sip_state state{.v0 = secret[0] ^ 0x736f'6d65'7073'6575U,
                    .v1 = secret[1] ^ 0x646f'7261'6e64'6f6dU ^ 0xeeU,
                    .v2 = secret[0] ^ 0x6c79'6765'6e65'7261U,
                    .v3 = secret[1] ^ 0x7465'6462'7974'6573U};
    auto last = std::uint64_t{text.size()} << 56U;
    for (std::uint64_t word = 0; text.size() >= sizeof word; text.remove_prefix(sizeof word)) {
        std::memcpy(&word, text.data(), sizeof word);
        state.absorb(std::endian::native == std::endian::big ? std::byteswap(word) : word);
    }
    for (std::size_t i = 0; i < text.size(); ++i)
        last |= std::uint64_t{static_cast<unsigned char>(text[i])} << (8 * i);
    state.absorb(last);
    state.v2 ^= 0xeeU;
    const auto first = state.squeeze();
    state.v1 ^= 0xddU;
    return {first, state.squeeze()};
}

}  // namespace pgtorii::routing
