#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>

namespace pgtorii::ha {

/// Returns `conninfo` with a new host and port, and all other options unchanged. Accepts both
/// keyword/value strings and URIs.
std::string conninfo_to(std::string_view conninfo, std::string_view host, int port);

/// A sealed standby receives no WAL: its primary_conninfo begins with this option, which libpq
/// rejects. The option's value, a space and the previous setting follow.
inline constexpr std::string_view seal_option = "pgtorii_sealed=";

/// Returns the value of seal_option; empty if the connection string is not sealed.
std::string_view seal_of(std::string_view conninfo);
std::string_view without_seal(std::string_view conninfo);

using conninfo_options = std::map<std::string, std::string, std::less<>>;

/// Parses a keyword/value string or a URI. Several hosts in a URI become lists in host and port.
/// Returns nullopt if the string is malformed.
std::optional<conninfo_options> read_conninfo(std::string_view conninfo);

/// Quotes a value for a connection string.
std::string conninfo_value(std::string_view value);

}  // namespace pgtorii::ha
