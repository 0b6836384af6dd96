#pragma once

#include <string_view>

namespace pgtorii::routing {

/// Whether code inside a text, the body of a DO, may set a setting of users' own ("app.user") for
/// longer than its transaction. No list of the server shows those. Words are all that is looked at:
/// when in doubt, yes.
bool sets_custom_setting(std::string_view code);

}  // namespace pgtorii::routing
