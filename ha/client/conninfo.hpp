#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>

namespace pgtorii::ha {

/// A standby's primary_conninfo that leads to another server, with all else as it was. Understands
/// both forms of libpq's connection strings.
std::string conninfo_to(std::string_view conninfo, std::string_view host, int port);

/// A sealed standby receives no WAL: its primary_conninfo begins with this option, which libpq
/// rejects. The option's value, a space and the previous setting follow.
inline constexpr std::string_view seal_option = "pgtorii_sealed=";

/// Returns the value of seal_option; empty if the connection string is not sealed.
std::string_view seal_of(std::string_view conninfo);
std::string_view without_seal(std::string_view conninfo);

using conninfo_options = std::map<std::string, std::string, std::less<>>;

/// The options of a connection string in either form. Several hosts of a URI become the lists of
/// host and port. Nullopt: it is malformed.
std::optional<conninfo_options> read_conninfo(std::string_view conninfo);

/// A value of a connection string, in quotes.
std::string conninfo_value(std::string_view value);

}  // namespace pgtorii::ha
