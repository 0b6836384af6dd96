// Fuzzes the input on wd_port, before and after authentication. The first byte selects the parser.

#include "ha/peers/peer_handshake.hpp"

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>

using namespace pgtorii;
using namespace pgtorii::ha;

namespace {

void require(bool holds)
{
    if (!holds) __builtin_trap();
}

/// Checks that a peer without the key is never authenticated, and that the buffers stay bounded.
void read_unauthenticated(peer_handshake handshake, std::string input, std::size_t part_bytes)
{
    std::string arrived;
    for (std::size_t done = 0; done < input.size(); done += part_bytes) {
        arrived += input.substr(done, part_bytes);
        handshake.take(arrived);
        require(handshake.current_state() != peer_handshake::state::authenticated);
        require(handshake.take_output().size() <= peer_handshake::message_bytes_max);
        if (handshake.current_state() == peer_handshake::state::refused) return;
        require(arrived.size() < peer_handshake::message_bytes_max);
    }
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size)
{
    static const auto key = derive_watchdog_key(config::secret{"abracadabra"});
    if (size == 0) return 0;
    const std::span rest{data + 1, size - 1};
    const std::string input{reinterpret_cast<const char*>(rest.data()), rest.size()};
    const std::size_t part_bytes = 1 + data[0] / 4;
    switch (data[0] % 4) {
    case 0:
        read_unauthenticated(peer_handshake::of_listener(key, 1, {1, 2, 3}, {}), input, part_bytes);
        break;
    case 1:
        read_unauthenticated(peer_handshake::of_caller(key, 1, 2, {}), input, part_bytes);
        break;
    case 2: {
        auto sealed = input;
        const auto found = message_verifier{key}.open(sealed);
        require(found.has_error() || !*found);
        break;
    }
    case 3: {
        // An authenticated node is not trusted either. A decoded message must survive a round trip.
        const auto found = decode_watchdog_message(std::as_bytes(rest));
        if (found) require(*decode_watchdog_message(encode(*found)) == *found);
        break;
    }
    }
    return 0;
}
