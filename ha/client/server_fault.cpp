#include "ha/client/server_fault.hpp"

#include "protocol/byte_reader.hpp"

#include <string_view>

namespace pgtorii::ha {
namespace {

/// The file of the server's source code that raised the error. It is never translated.
std::string_view source_file_of(const protocol::error_fields& error)
{
    using namespace std::string_view_literals;
    auto fields = protocol::as_text(error.all);
    const auto at = fields.find("\0F"sv);
    if (at == fields.npos) return {};
    fields.remove_prefix(at + 2);
    return fields.substr(0, fields.find('\0'));
}

}  // namespace

bool is_server_fault(const protocol::error_fields& error)
{
    const auto code = error.sqlstate.value_or("");
    const auto file = source_file_of(error);
    // EACCES and EROFS are reported as insufficient_privilege, so check for the storage code.
    if (code == "42501") return file == "md.c" || file == "relmapper.c" || file == "slru.c";
    if (!code.starts_with("58") && !code.starts_with("XX")) return false;
    if (file == "dfmgr.c") return code == "58030";
    if (file.starts_with("auth") || file.starts_with("be-") || file.starts_with("pl_"))
        return false;
    // Proxies send 58000 and XX000 for anything; unlike PostgreSQL, they name no source routine.
    return !code.ends_with("000") || (error.routine && !error.context);
}

}  // namespace pgtorii::ha
