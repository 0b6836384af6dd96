#include "ha/client/server_fault.hpp"

#include "protocol/byte_reader.hpp"

#include <catch2/catch.hpp>

#include <algorithm>
#include <string>

using namespace pgtorii;

TEST_CASE("Only errors about the server's own files and data are faults of the server")
{
    const auto is_fault = [](const std::string& fields) {
        auto body = "SFATAL " + fields + "  ";
        std::ranges::replace(body, ' ', '\0');
        return ha::is_server_fault(protocol::read_error(protocol::as_byte_span(body)));
    };
    CHECK(is_fault("C58030 Frelmapper.c Rread_relmap_file"));
    CHECK(is_fault("CXX001 Fbufmgr.c RReadBuffer_common"));
    CHECK(is_fault("CXX000 Frelcache.c Rload_critical_index"));
    CHECK(is_fault("C42501 Fmd.c Rmdopenfork"));
    CHECK_FALSE(is_fault("C42501 Fpostinit.c RCheckMyDatabase"));
    CHECK_FALSE(is_fault("C58P01 Fdfmgr.c Rinternal_load_library"));
    CHECK_FALSE(is_fault("CXX000 Fauth.c Rpg_GSS_recvauth"));
    CHECK_FALSE(is_fault("C58030 Wtrigger Fpl_exec.c Rexec_stmt_raise"));
    CHECK_FALSE(is_fault("CXX000 Fpool_auth.c"));
    CHECK_FALSE(is_fault("C53300 Fproc.c RInitProcess"));
}
