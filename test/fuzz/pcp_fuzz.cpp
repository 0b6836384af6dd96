#include "admin/pcp/pcp_conversation.hpp"
#include "protocol/pcp_packet.hpp"

#include <cstddef>
#include <cstdint>
#include <string>

using namespace pgtorii;

namespace {

using step = admin::pcp_conversation::step;

void require(bool holds)
{
    if (!holds) __builtin_trap();
}

/// Checks that the output consists of complete packets of a length that the pcp_* programs accept.
void check_answer(std::string_view out)
{
    while (!out.empty()) {
        const auto found = protocol::next_pcp_packet(out, 4096);
        require(found && found->has_value());
        out.remove_prefix((*found)->size);
    }
}

admin::pcp_conversation make_server()
{
    return admin::pcp_conversation{{.load_users =
                                        [] {
                                            return config::load_pcp_conf_text(
                                                "pcp.conf", "a:5ebe2294ecd0e0f08eab7690d2a6ee69");
                                        },
                                    .make_salt = [] { return admin::pcp_conversation::salt{}; },
                                    .users_file = "pcp.conf"}};
}

}  // namespace

/// Fuzzes the input of the PCP server. The first byte chooses whether the client has logged in, and
/// how many bytes arrive at a time.
extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size)
{
    if (size == 0) return 0;
    auto server = make_server();
    std::string input;
    std::string out;
    if (data[0] % 2 == 1) {
        protocol::add_pcp_packet(input, 'M', {});
        require(server.next(input, out) == step::answer);
        protocol::add_pcp_packet(
            input, 'R',
            {"a", protocol::pcp_digest("5ebe2294ecd0e0f08eab7690d2a6ee69", "a", {"\0\0\0\0", 4})});
        require(server.next(input, out) == step::answer && server.is_logged_in());
    }
    const std::string_view all{reinterpret_cast<const char*>(data) + 1, size - 1};
    const std::size_t part = data[0] / 2 + std::size_t{1};
    for (std::size_t at = 0; at < all.size(); at += part) {
        input += all.substr(at, part);
        for (;;) {
            out.clear();
            const auto before = input.size();
            const auto what = server.next(input, out);
            check_answer(out);
            if (what == step::wait) {
                require(out.empty() && input.size() == before);
                break;
            }
            if (what == step::refuse || what == step::deny) {
                require(!out.empty());
                return 0;
            }
            require(input.size() < before);
            if (what == step::disconnect) return 0;
            require((what == step::command) == out.empty());
            require(what != step::command || server.is_logged_in());
        }
        // At most one packet is buffered.
        require(input.size() < 260);
    }
    return 0;
}
