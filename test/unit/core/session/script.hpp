#pragma once

#include "protocol/writer.hpp"

#include <algorithm>
#include <cstdint>
#include <set>
#include <string>
#include <vector>

// What a scripted client sends.

namespace pgtorii::core::model {

/// The statements of one request.
using request = std::vector<std::string>;
/// Requests that are sent without waiting. An empty round is a pause of two seconds.
using round = std::vector<request>;

struct script {
    std::string name;
    std::string parameters;  ///< For pgpool.conf.
    std::vector<round> rounds;
};

enum class framing : std::uint8_t {
    simple,
    unnamed,
    prepared,      ///< Each statement is prepared once, under its text.
    without_sync,  ///< The last statement of a request is a Query, and the others are unnamed.
};

/// Encodes a request. `prepared` has the statements that the session has prepared.
inline void encode(const request& statements, framing form, const std::set<std::string>& prepared,
                   protocol::message_buffer& out)
{
    std::string text;
    for (const auto& sql : statements) {
        const auto name = form == framing::prepared ? sql : "";
        if (form == framing::simple ||
            (form == framing::without_sync && &sql == &statements.back())) {
            text += (text.empty() ? "" : "; ") + sql;
            continue;
        }
        if (!prepared.contains(name)) out.parse(name, sql);
        out.bind("", name).describe_portal("").execute("");
    }
    text.empty() ? out.sync() : out.query(text);
}

}  // namespace pgtorii::core::model
