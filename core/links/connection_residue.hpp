#pragma once

#include "core/base/always_assert.hpp"
#include "routing/effects/statement_effects.hpp"

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>

namespace pgtorii::core {

/// The kinds of state that a server connection may have besides its recorded settings and
/// statements.
enum class residue : std::uint8_t {
    client_secret,  ///< The client has authenticated directly with the server.
    login_trigger,  ///< A login event trigger may have run. No reset restores what it has set.
    broken,         ///< An exchange has failed, or the recorded state is wrong.
    lost,           ///< Nothing more can be sent or received.
    unfinished_login,
    closing,          ///< The server expects no further message, not even Terminate.
    late_cancel,      ///< The server has a cancel request, and may act on it at any time.
    permanent_state,  ///< The session is known to have state that outlives DISCARD ALL.
    /// User code may have left a dblink connection open. Only the last client may use it again.
    dblink_connection,
    read_transaction,  ///< A standby has joined the session's transaction.
    unknown_state,     ///< Untracked state is possible, until a session state check.
    /// State that may have arisen since the last state check. It pins the session.
    pinning_state,
    names_by_code,      ///< User code may have defined custom settings.
    names_by_triggers,  ///< Triggers unknown to the catalog cache may have defined some.
    hidden_settings,    ///< User code may have changed settings, whatever its analysis says.
    foreign_settings,   ///< The hidden_settings of an earlier client. They need RESET ALL.
    private_plans,      ///< Plans with constants that depend on the session's settings.
    foreign_plans,      ///< The private_plans of an earlier client. They need DISCARD PLANS.
    client_requests,    ///< A client has sent something since the last reset.
    own_sequences,      ///< The session has called nextval() since its checkout.
    foreign_sequences,  ///< currval() may return a wrong value. That needs DISCARD SEQUENCES.
};

/// How a connection is treated between transactions: shared with other clients, closed, or kept by
/// its session. A later enumerator overrides an earlier one.
enum class disposal : std::uint8_t { share, close, keep };

/// The event that removes leftover state at the latest. With `close`, no earlier cleanup is
/// possible. `names_query` asks the server which custom settings are defined.
enum class residue_end : std::uint8_t { discard_all, names_query, login, close };

struct residue_rule {
    residue what;
    disposal after_transaction;
    residue_end end;
    std::optional<residue> for_next_client{};  ///< What the state becomes for another client.
};

// A connection that has failed is kept, so that its session handles the loss.
// clang-format off
inline constexpr auto residue_rules = std::to_array<residue_rule>({
    {residue::client_secret,     disposal::keep,  residue_end::close},
    {residue::login_trigger,     disposal::keep,  residue_end::close},
    {residue::broken,            disposal::keep,  residue_end::close},
    {residue::lost,              disposal::keep,  residue_end::close},
    {residue::unfinished_login,  disposal::keep,  residue_end::login},
    {residue::closing,           disposal::keep,  residue_end::close},
    {residue::late_cancel,       disposal::close, residue_end::close},
    {residue::permanent_state,   disposal::close, residue_end::close},
    {residue::dblink_connection, disposal::share, residue_end::close},
    {residue::read_transaction,  disposal::keep,  residue_end::discard_all},
    {residue::unknown_state,     disposal::close, residue_end::discard_all},
    {residue::pinning_state,     disposal::share, residue_end::discard_all},
    {residue::names_by_code,     disposal::share, residue_end::names_query},
    {residue::names_by_triggers, disposal::share, residue_end::names_query},
    {residue::hidden_settings,   disposal::share, residue_end::discard_all, residue::foreign_settings},
    {residue::foreign_settings,  disposal::share, residue_end::discard_all},
    {residue::private_plans,     disposal::share, residue_end::discard_all, residue::foreign_plans},
    {residue::foreign_plans,     disposal::share, residue_end::discard_all},
    {residue::client_requests,   disposal::share, residue_end::discard_all},
    {residue::own_sequences,     disposal::share, residue_end::discard_all, residue::foreign_sequences},
    {residue::foreign_sequences, disposal::share, residue_end::discard_all},
});
// clang-format on

/// Decides by `residue_rules` whether a server connection may serve another client, and after which
/// cleanup. Only the holder of the connection uses it.
class connection_residue {
    // These turn the columns of residue_rules into bit masks. Constant expressions need them before
    // their use.
    static constexpr std::uint32_t bit(residue what) { return 1U << static_cast<unsigned>(what); }
    static constexpr std::uint32_t bits_where(auto applies)
    {
        std::uint32_t bits = 0;
        for (const auto& rule : residue_rules) bits |= applies(rule) ? bit(rule.what) : 0;
        return bits;
    }
    static constexpr std::uint32_t bits_with(auto column, auto value)
    {
        return bits_where([=](const residue_rule& rule) { return rule.*column == value; });
    }
    template <disposal How>
    static constexpr std::uint32_t disposed_by = bits_with(&residue_rule::after_transaction, How);
    template <residue_end End>
    static constexpr std::uint32_t ended_by = bits_with(&residue_rule::end, End);

public:
    bool has(residue what) const { return (bits_ & bit(what)) != 0; }
    void add(residue what)
    {
        always_assert(what != residue::unknown_state && what != residue::unfinished_login);
        bits_ |= bit(what);
    }
    /// Records that one kind of state has been cleaned up. Returns true if the connection had it.
    bool remove(residue what)
    {
        always_assert((ended_by<residue_end::close> & bit(what)) == 0);
        const bool had = has(what);
        bits_ &= ~bit(what);
        if (what == residue::unknown_state) uncertainty_ = routing::uncertainty::none;
        return had;
    }

    /// Records that the connection may have untracked state, until a session state check.
    void add_unknown_state(routing::uncertainty why, bool is_standby)
    {
        uncertainty_ = std::max(uncertainty_, why);
        was_standby_ = is_standby;
        if (why != routing::uncertainty::none) bits_ |= bit(residue::unknown_state);
    }
    /// Returns the strongest reason why the connection may have untracked state.
    routing::uncertainty uncertainty() const { return uncertainty_; }
    /// Returns true if the connection has unknown state that arose while its server was a standby.
    bool has_unknown_standby_state() const { return has(residue::unknown_state) && was_standby_; }

    disposal after_transaction() const
    {
        if ((bits_ & ~disposed_by<disposal::share>) == 0) return disposal::share;
        return (bits_ & disposed_by<disposal::keep>) != 0 ? disposal::keep : disposal::close;
    }
    /// Returns true if the reset at the end of a session makes the connection reusable.
    bool can_be_reset() const
    {
        return (bits_ & (ended_by<residue_end::close> | ended_by<residue_end::login>)) == 0;
    }
    bool accepts_messages() const
    {
        return !has(residue::unfinished_login) && !has(residue::closing);
    }

    /// Records a checkout by another client than the last, without a reset.
    void change_client()
    {
        always_assert(after_transaction() == disposal::share && !has(residue::dblink_connection));
        bits_ |= bit(residue::foreign_sequences);  // a call of nextval() may have gone unnoticed
        constexpr auto changing =
            bits_where([](const residue_rule& rule) { return rule.for_next_client.has_value(); });
        if ((bits_ & changing) == 0) return;
        for (const auto& rule : residue_rules) {
            if (rule.for_next_client && remove(rule.what)) add(*rule.for_next_client);
        }
    }
    void note_discard_all()
    {
        bits_ &= ~ended_by<residue_end::discard_all>;
        uncertainty_ = routing::uncertainty::none;
    }

private:
    std::uint32_t bits_ = bit(residue::unfinished_login);
    routing::uncertainty uncertainty_ = routing::uncertainty::none;
    bool was_standby_ = false;
};

}  // namespace pgtorii::core
