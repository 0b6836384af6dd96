#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/session_state.hpp"
#include "core/session/relay/relay.hpp"
#include "core/session/request/session_work.hpp"

#include <cstddef>
#include <cstdint>
#include <memory>

namespace pgtorii::core {

/// Takes a request through its stages, and then each request that was sent ahead behind it.
///
/// A stage returns a task only if it has to wait, which the usual request does only for its
/// replies. Once a stage has answered the request, the stages before finish() do nothing.
class current_request {
public:
    current_request(session_state& session, const request_framing& framing);

    runtime::task<> route();
    runtime::task<> answer_locally();
    runtime::task<> check_out();
    void send();
    bool is_relaying() const { return relay_.is_running(); }
    /// An empty task means that the relay has ended, or needs take_events().
    runtime::task<> relay() { return core::relay(session_, relay_, framing_); }
    void take_events(std::uint32_t events) { take_relay_events(session_, relay_, events); }
    /// Ends the request on its server.
    runtime::task<> close();
    /// Returns false if the session is over.
    bool finish();

    /// Goes on with the next request of the pipeline, which has passed the stages up to send().
    /// Returns false if there is none.
    bool take_queued();
    /// With a fast client and a fast server, nothing else would let other sessions run.
    runtime::task<> yield_if_due();

private:
    bool is_pending() const { return result_.is_pending() && !has_rest_; }
    void begin();
    runtime::task<> take_outcome(runtime::task<request_outcome> stage);
    runtime::task<> hold_and_route();
    runtime::task<> route_now();
    runtime::task<> wait_and_route();
    void adjust_for_setup();
    runtime::task<> answer_commands();
    runtime::task<> check_out_in_own_pool();
    runtime::task<> wait_for_connection();
    runtime::task<> use_connection();
    runtime::task<> check_out_with_settings();
    void start_relay();
    runtime::task<> yield();

    session_state& session_;
    request_framing framing_;
    request_result result_;
    relay_state relay_{nullptr, relay_state::status::done};
    std::shared_ptr<const routing::analyzed_text> long_statement_;
    std::size_t queued_count_ = 0;  // requests taken from the pipeline so far
    client_stream::admission admitted_;
    bool has_rest_ = false;  // commands were answered, and the rest is served as a new request
    bool defers_begin_ = false;
    bool bypasses_primary_ = false;
};

}  // namespace pgtorii::core
