#pragma once

#include "protocol/pg_error.hpp"

#include <cstdint>
#include <string>
#include <string_view>

namespace pgtorii::core {

/// PostgreSQL reports success for a commit whose wait for synchronous standbys was canceled. This
/// class follows one request, and decides which replies are held back for that reason. They wait
/// for a barrier: a later commit that the standbys must confirm. No I/O.
class commit_wait {
public:
    /// The signs of a canceled wait, the weakest first. client_min_messages can hide the warning.
    enum class sign : std::uint8_t { none, slow, cancel_sent, warning };

    /// A reply for the client, and the state of its request.
    struct reply {
        char type = 0;
        std::string_view text{};  ///< The command tag, the SQLSTATE, or the transaction status.
        bool ends_query = false;  ///< The reply belongs to the last statement of a Query.
        bool answers_sync = false;
        bool has_failed = false;
        /// The reply ends a statement that can commit on its way, such as CALL.
        bool ends_procedure = false;
        /// False if the client may need the reply to end the request, or if too many bytes are
        /// held.
        bool can_wait = true;
    };
    enum class action : std::uint8_t {
        pass,     ///< Send the held replies and this one.
        hold,     ///< Hold the reply until the standbys have confirmed a later commit.
        give_up,  ///< The commit cannot be confirmed: end the session.
    };

    void note(sign seen)
    {
        if (seen > sign_) sign_ = seen;
    }
    sign strongest() const { return sign_; }
    /// Returns true if the wait for the standbys may have been canceled.
    bool is_suspected() const { return sign_ != sign::none; }

    /// Decides what to do with a reply. Needs to be called only while is_suspected().
    action on(const reply& next);
    /// Returns true if the signs have another cause, unless the client hides the warning.
    bool needs_hidden_warning() const
    {
        return sign_ == sign::slow ||
               (sign_ == sign::cancel_sent && was_cancel_used_ && !has_later_replies_);
    }
    /// Returns true if statements have run after the commit. A client would take an ERROR to mean
    /// that they were skipped.
    bool has_later_replies() const { return has_later_replies_; }

private:
    bool may_report_commit(const reply& next) const;

    sign sign_ = sign::none;
    bool is_holding_ = false;
    bool has_later_replies_ = false;
    bool ends_with_commit_ = false;
    bool was_cancel_used_ = false;  // the cancel request has aborted a statement
};

/// Returns the error for a commit that the synchronous standbys have not confirmed.
protocol::pg_error unconfirmed_commit_error();

/// Returns the whole messages of `held`, with `error` in place of the last statement's completion
/// or error.
std::string with_error_for_completion(std::string_view held, const protocol::pg_error& error);

}  // namespace pgtorii::core
