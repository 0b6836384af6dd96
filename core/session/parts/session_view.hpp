#pragma once

#include "core/session/parts/session_state.hpp"

#include <type_traits>
#include <utility>

// Restricts a function to the parts of a session that it uses.

namespace pgtorii::core {

/// Reads from a server connection, and applies each reply to the session. A session_view that lists
/// this class may read replies, without direct access to the session state that they change.
class reply_reader {
public:
    explicit reply_reader(session_state& session) : session_(&session) {}

    /// Reads once, and forwards what belongs to the client. Returns false if the connection is lost
    /// or has sent an impossible message, of which no byte has reached the client.
    bool read(server_link& link) const;

private:
    session_state* session_;
};

/// Whether `Listed` grants `Part`. A mutable part also grants the const one.
template <class Part, class... Listed>
inline constexpr bool grants =
    std::disjunction_v<std::is_same<Part, Listed>..., std::is_same<Part, const Listed>...>;

/// Access to the listed parts of a session, read-only for those listed as const. Using another part
/// does not compile, and a view converts only to a narrower one. It is one pointer, passed by
/// value: a struct of references would cost a store for each part in each call.
template <class... Parts>
class session_view {
    using whole =
        std::conditional_t<(std::is_const_v<Parts> && ...), const session_state, session_state>;

public:
    session_view(whole& session) : session_(&session) {}
    template <class... Wider>
        requires(grants<Parts, Wider...> && ...)
    session_view(session_view<Wider...> wider) : session_(wider.session_)
    {
    }

    auto& client() const { return part<core::client>(session_->client); }
    auto& record() const { return part<core::session_record>(session_->record); }
    auto& transaction() const { return part<core::transaction>(session_->transaction); }
    auto& lease() const { return part<core::lease>(session_->lease); }
    auto& pinning() const { return part<core::pinning>(session_->pinning); }
    auto& causal() const { return part<core::causal_reads>(session_->causal); }
    auto& idle_time() const { return part<core::idle_time>(session_->idle_time); }
    auto& stream() const { return part<core::client_stream>(session_->stream); }
    auto& effects() const { return part<core::pending_effects>(session_->effects); }
    auto& caching() const { return part<core::cache_state>(session_->caching); }
    auto& work() const { return part<core::unit_at_work>(*session_->work); }
    reply_reader replies() const
    {
        static_assert(grants<reply_reader, Parts...>, "this view may not read replies");
        return reply_reader{*session_};
    }
    session_home& home() const { return client().home; }
    cluster_context& cluster() const { return client().cluster(); }

private:
    template <class... Others>
    friend class session_view;

    template <class Part, class Member>
    static auto& part(Member& member)
    {
        static_assert(grants<const Part, Parts...>, "this view does not list the part");
        if constexpr (grants<Part, Parts...>)
            return member;
        else
            return std::as_const(member);
    }

    whole* session_;
};

}  // namespace pgtorii::core
