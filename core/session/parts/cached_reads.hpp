#pragma once

#include "core/cache/recording.hpp"
#include "core/links/server_connection.hpp"
#include "core/runtime/loop/task.hpp"
#include "core/session/request/client_stream.hpp"
#include "core/session/request/session_work.hpp"
#include "routing/rules/caching.hpp"

#include <memory>
#include <span>
#include <string>
#include <utility>

namespace pgtorii::core {

class session_state;
struct cacheable_read;

/// Answers a session's reads from the query cache, in memory or in memcached, and records results
/// for it. A hit needs neither a connection nor a pool slot.
class cached_reads {
public:
    explicit cached_reads(session_state& owner) : session_(owner) {}

    /// Answers the current request, or starts to record the result from its route if it is
    /// cacheable. Returns an empty task unless that needs a wait. Requires that the cache is on.
    runtime::task<> answer(const request_framing& framing, request_result& result);
    /// The same for the Bind and Execute of a request that has so far only described a statement on
    /// `server`. Returns true if all messages before the Sync have been answered.
    runtime::task<bool> answer_after_describe(const request_framing& framing,
                                              const request_route& route,
                                              const server_connection& server);

    void record(std::span<const std::byte> replies)
    {
        if (recorded_) recorded_->add(replies);
    }
    void stop_recording() { recorded_.reset(); }
    bool is_recording() const { return recorded_ != nullptr; }
    /// Caches the recorded answer of a completed request, if `server` is to the expected node.
    void store(const server_connection& server);

private:
    /// What a transaction is known to have begun with.
    struct basis {
        std::pair<std::uint64_t, std::uint64_t> versions{};  ///< Of the catalog and of the roles.
        int standby = -1;                                    ///< The node for its reads.
        std::uint64_t replayed = 0;  ///< The causal ticket that this node had replayed.
    };

    std::optional<cacheable_read> begin_lookup(const request_framing& framing);
    bool answer_from_memory(const request_framing& framing, const request_route& route);
    runtime::task<bool> answer_from_memcached(const request_framing& framing,
                                              const request_route& route);
    runtime::task<routing::cache_refusal> try_memcached(const request_framing& framing,
                                                        const request_route& route, bool& is_hit);
    runtime::task<> wait_and_answer(const request_framing& framing, request_result& result);
    routing::cache_refusal begin_recording(const cacheable_read& read, std::string key, int node,
                                           const routing::catalog_facts& catalog);
    bool awaits_replay() const { return recorded_ && recorded_->awaited_ticket; }
    runtime::task<> wait_for_replay();
    runtime::task<> wait_to_record(const request_framing& framing, request_result& result);
    void note_basis();
    bool had_all_ddl_at_begin(int node) const;

    session_state& session_;
    std::unique_ptr<recording> recorded_;
    std::unique_ptr<basis> basis_;  // null before the first transaction with the cache
};

}  // namespace pgtorii::core
