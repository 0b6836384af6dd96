#pragma once

#include "core/links/server_connection.hpp"
#include "core/login/credential.hpp"
#include "core/runtime/loop/task.hpp"
#include "protocol/pg_error.hpp"

#include <fmt/format.h>

#include <functional>
#include <optional>
#include <string>

namespace pgtorii::core {

/// How opening a link ended.
struct opening {
    enum class outcome : std::uint8_t {
        ready,
        /// No connection, or it was lost, or it took too long, or the server lets nobody in now:
        /// `error` has its own words then, and a SQLSTATE. Another server may do.
        unreachable,
        refused,     ///< The server said no to this client: `error` is its own.
        challenged,  ///< The server asks for a secret and nobody relays: this link is of no use.
        abandoned,   ///< The session ended meanwhile.
        no_room,     ///< All links that the node may have are in use.
        other_defaults,  ///< The server cannot give it the role or the defaults of its pool.
    };
    outcome what = outcome::unreachable;
    protocol::pg_error error;
    bool is_proven = false;          ///< Of `ready`: the server has asked for the secret.
    std::optional<challenge> asked;  ///< Of `challenged`: what for; nothing: for what nobody has.
    /// The pool was marked as unable to grow. Another login may already have lifted the mark.
    bool has_stopped_growth = false;

    bool is_wrong_password() const { return what == outcome::refused && error.sqlstate == "28P01"; }

    /// Returns true if the user, password, database or startup parameters are the cause, so that
    /// another attempt would fail too.
    bool rejects_user() const
    {
        const auto kind = std::string_view{error.sqlstate}.substr(0, 2);
        return kind == "28" || kind == "3D" || kind == "42" || kind == "22";
    }
};

/// What a client is told that needs a link to `node` where there is no room.
inline protocol::pg_error no_room_error(int node)
{
    return {.sqlstate = "53300",
            .message = "sorry, too many clients already",
            .detail = fmt::format("All connections to server {} that node_connection_limit_list "
                                  "allows are in use.",
                                  node)};
}

}  // namespace pgtorii::core
