// The compiler runs these tests.

#include "core/session/parts/session_view.hpp"

#include <type_traits>
#include <utility>

namespace pgtorii::core::session_view_test {

using wide = session_view<client, const lease>;

// A session_view converts only to one with a subset of its parts of the session.
static_assert(std::is_convertible_v<wide, session_view<client>>);
static_assert(std::is_convertible_v<wide, session_view<const lease, const client>>);
static_assert(!std::is_constructible_v<session_view<client, const pinning>, wide>);
static_assert(!std::is_constructible_v<session_view<client, reply_reader>, wide>);
static_assert(!std::is_convertible_v<wide, const session_state&>);

// A const part stays const.
static_assert(!std::is_constructible_v<session_view<lease>, wide>);
static_assert(std::is_convertible_v<const session_state&, session_view<const client>>);
static_assert(!std::is_constructible_v<wide, const session_state&>);
static_assert(std::is_same_v<decltype(std::declval<wide>().client()), client&>);
static_assert(std::is_same_v<decltype(std::declval<wide>().lease()), const lease&>);
static_assert(std::is_same_v<decltype(std::declval<session_view<const unit_at_work>>().work()),
                             const unit_at_work&>);

}  // namespace pgtorii::core::session_view_test
