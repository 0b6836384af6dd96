#pragma once

#include "core/session/client_session.hpp"
#include "test/unit/core/session/stage_fixture.hpp"

#include <catch2/catch.hpp>

#include <utility>

namespace pgtorii::core::stage_test {

/// Plays whole requests through the request loop.
class loop_fixture : public stage_fixture {
public:
    using stage_fixture::stage_fixture;

    /// Runs the session until it waits.
    void advance()
    {
        while (!current_ || current_.is_done()) {
            bool is_over = false;
            take_events(session, event_client_in);
            current_ = begin_work(session, is_over);
            REQUIRE_FALSE(is_over);
            if (!current_) return;
            current_ = start(std::move(current_));
        }
    }
    void play(peer& sender, const messages& sent)
    {
        send_from(sender, sent);
        advance();
    }
    /// Starts a transaction whose BEGIN pgtorii answers itself, and has not sent to a server yet.
    void defer_begin()
    {
        while (!session.transaction.has_ended_several()) {
            begin_transaction();
            serve("COMMIT", completion_reply("COMMIT"));
        }
        play(client, query("BEGIN"));
        REQUIRE(client.received() == "C Z(T)");
        REQUIRE(primary.received().empty());
        REQUIRE(current_placement() == placement::deferred);
    }
    /// Returns where the client's transaction is: on the primary, deferred, lost, and so on.
    placement current_placement() const { return session.transaction.placement(); }

private:
    runtime::task<bool> current_;
};

}  // namespace pgtorii::core::stage_test
