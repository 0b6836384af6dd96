// Fuzzes the replies of a PCP server to the pcp_* programs. The first byte chooses the program.

#include "admin/pcp_client/pcp_client_conversation.hpp"

#include <array>
#include <cstddef>
#include <cstdint>
#include <sstream>
#include <string>
#include <string_view>

using namespace pgtorii;
using namespace pgtorii::admin::pcp_client;

namespace {

void require(bool holds)
{
    if (!holds) __builtin_trap();
}

bool is_safe_for_terminal(std::string_view shown)
{
    return shown.find_first_of(std::string_view{"\x1b\r\b\0", 4}) == shown.npos;
}

constexpr std::array names{"pcp_node_count",         "pcp_node_info",     "pcp_proc_info",
                           "pcp_health_check_stats", "pcp_watchdog_info", "pcp_proc_count",
                           "pcp_pool_status",        "pcp_attach_node"};

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size)
{
    if (size == 0) return 0;
    const auto& program = *find_program(names[data[0] % names.size()]);
    const std::string_view answer{reinterpret_cast<const char*>(data) + 1, size - 1};
    parsed_args invocation;
    invocation.program_name = program.name;
    invocation.is_verbose = data[0] >= 128;
    conversation exchange{"me", config::secret{"secret"}, make_request(program, invocation)};
    constexpr std::string_view login{"m\0\0\0\x08saltr\0\0\0\x15"
                                     "AuthenticationOK\0",
                                     31};
    exchange.take(login);
    const auto state = exchange.take(answer);
    require(is_safe_for_terminal(exchange.failure()) &&
            is_safe_for_terminal(exchange.take_trace()));
    if (state != conversation::state::done) return 0;
    std::ostringstream out;
    try {
        program.print(exchange.rows(), invocation, out);
    } catch (const refused&) {
        return 0;
    }
    require(is_safe_for_terminal(out.str()));
    return 0;
}
