#include "admin/server/json_text.hpp"

#include "config/text/odd_character.hpp"
#include "config/text/secret.hpp"

namespace pgtorii::admin {

boost::json::string json_text(std::string_view given)
{
    const auto text = config::without_passwords(given);
    boost::json::string clean;
    if (config::is_utf8(text)) {
        clean.assign(text.data(), text.size());
        return clean;
    }
    for (const char c : text) {
        if (static_cast<unsigned char>(c) < 0x80)
            clean.push_back(c);
        else
            clean.append("\xEF\xBF\xBD");
    }
    return clean;
}

}  // namespace pgtorii::admin
