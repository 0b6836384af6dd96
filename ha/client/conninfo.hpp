#pragma once

#include <string>
#include <string_view>

namespace pgtorii::ha {

/// A standby's primary_conninfo that leads to another server, with all else as it was. Understands
/// both forms of libpq's connection strings.
std::string conninfo_to(std::string_view conninfo, std::string_view host, int port);

/// A string constant of SQL, whatever standard_conforming_strings says.
std::string sql_text(std::string_view text);

}  // namespace pgtorii::ha
