#pragma once

#include "ha/orders/failover_order.hpp"
#include "test/unit/ha/failover/search_servers.hpp"

#include <stdexcept>
#include <utility>
#include <vector>

namespace pgtorii::ha::test::search {

/// A deliberate mistake in an action on a server (`failover_order`), which the fault search has to
/// find.
enum class defect : std::uint8_t {
    none,
    no_lock,
    no_sender_check,
    no_checkpoint,
    no_barrier,
    order_before_store,
    seal_without_effect,
    no_token_check,
    no_promotion,
};

/// Models the actions of ha/orders on a server, one statement at a time. Keep the two in agreement.
class order_session {
public:
    order_session(failover_order order, int session, defect planted)
        : order_(std::move(order)),
          session_(order_.lock ? *static_cast<const int*>(order_.lock.get()) : session),
          planted_(planted)
    {
        list_statements();
    }

    const failover_order& order() const { return order_; }
    const order_result& result() const { return result_; }
    bool has_ended() const { return next_ >= statements_.size() || !result_.is_done; }
    /// pgtorii's connection is gone, but the statement that it has sent may still arrive.
    void disconnect() { statements_.resize(std::min(statements_.size(), next_ + 1)); }

    /// Runs the next statement on the model server, and returns its name for the failure report.
    const char* run_next(server_group& db, bool ignores_cuts)
    {
        const auto [name, run] = statements_.at(next_++);
        const auto answers = [&](int id) {
            return db[id].runs && (db[id].is_reachable || ignores_cuts);
        };
        auto& at = db[order_.node];
        if (!answers(order_.node) || (run == &self::check_fork && !answers(order_.other)))
            fail("no answer");
        else if (lock_ && at.*lock_ != session_ && planted_ != defect::no_lock)
            fail("the session was terminated");
        else
            (this->*run)(db, at);
        return result_.is_done ? name : "failed statement";
    }

private:
    using self = order_session;
    using kind = failover_order::kind;
    struct statement {
        const char* name;
        void (self::*run)(server_group&, server&);
    };

    void list_statements()
    {
        switch (order_.what) {
        case kind::lock_standby_names: statements_ = {{"lock names", &self::lock_names}}; break;
        case kind::set_standby_names:
            lock_ = &server::names_lock;
            statements_ = {{"write names", &self::write_names}, {"reload", &self::reload}};
            if (order_.node == order_.other && !order_.text.empty())
                statements_.push_back({"WAL senders", &self::verify_senders});
            statements_.push_back({"checkpointer", &self::await_checkpointer_reload});
            if (order_.node == order_.other && !order_.text.empty())
                statements_.push_back({"barrier", &self::write_barrier});
            break;
        case kind::seal:
        case kind::unseal:
        case kind::follow:
        case kind::restore:
            if (order_.what == kind::restore && order_.text.empty()) break;
            statements_ = {{"lock conninfo", &self::lock_conninfo},
                           {order_.what == kind::seal ? "seal" : "unseal", &self::write_conninfo},
                           {"reload", &self::reload}};
            if (order_.node == order_.other) break;
            statements_.push_back({"WAL receiver", &self::restart_receiver});
            if (order_.what == kind::follow || order_.what == kind::unseal)
                statements_.insert(statements_.begin(), {"check fork", &self::check_fork});
            break;
        case kind::promote: statements_ = {{"promote", &self::promote}}; break;
        case kind::close:
        case kind::end_follow:
        case kind::maintain_slots: break;
        default: throw std::logic_error{"the model lacks an order"};
        }
    }

    void fail(const char* cause) { result_ = {.cause = cause}; }
    void reload(server_group&, server& at) { at.loaded = at.file; }
    void write_names(server_group&, server& at) { at.file.standbys = quorum::parse(order_.text); }

    void lock_names(server_group& db, server& at)
    {
        at.names_lock = session_;
        if (!at.in_recovery) db.write_record(order_.node);
        result_.lock = std::make_shared<int>(session_);
    }

    /// The worst case: a WAL sender adopts a weaker synchronous_standby_names at once, and a
    /// stronger one if forced to.
    void verify_senders(server_group& db, server& at)
    {
        const auto& wanted = at.loaded.standbys;
        for (const int id : node_ids) {
            auto& copy = db[id].sender_copy;
            const bool is_weaker = !copy.members[id] || wanted.count < copy.count;
            const bool is_forced =
                !wanted.members[id] || wanted.count > std::max(order_.recorded_count, 1);
            if (db[id].upstream == order_.node &&
                (is_weaker || (is_forced && planted_ != defect::no_sender_check)))
                copy = wanted;
        }
    }

    void await_checkpointer_reload(server_group&, server& at)
    {
        const bool is_candidate = order_.node != order_.other;
        const bool is_forced = is_candidate || order_.recorded_count == 0;
        if (order_.text.empty() || (is_forced && planted_ != defect::no_checkpoint))
            at.commits_wait = at.loaded.standbys.count > 0;
        result_.is_verified = order_.text.empty() || !is_candidate || at.in_recovery;
    }

    void write_barrier(server_group& db, server&)
    {
        if (planted_ != defect::no_barrier) result_.lsn = db.write_record(order_.node);
    }

    void check_fork(server_group& db, server& at)
    {
        const auto& primary = db[order_.other];
        if (primary.in_recovery) {
            if (order_.what == kind::unseal) fail("it is in recovery");
            return;
        }
        const bool has_diverged = !primary.wal.starts_with(at.wal);
        if (order_.seal.empty() && (has_diverged || at.timeline != primary.timeline)) {
            lock_conninfo(db, at);
            if (!result_.is_done) return;
            order_.seal = at.file.seal = "timeline" + std::to_string(primary.timeline);
            reload(db, at);
            at.upstream = -1;
        }
        if (has_diverged) result_ = {.cause = "it has diverged", .is_diverged = true};
    }

    void lock_conninfo(server_group& db, server& at)
    {
        lock_ = &server::conninfo_lock;
        at.conninfo_lock = session_;
        if (order_.what == kind::seal || order_.seal == at.file.seal ||
            planted_ == defect::no_token_check)
            return;
        reload(db, at);
        result_ = {.cause = "another seal", .had_no_effect = true};
    }

    void write_conninfo(server_group&, server& at)
    {
        at.file.seal = order_.what == kind::seal ? order_.text : "";
        if (order_.what == kind::follow) at.file.sender = order_.other;
        if (order_.what == kind::restore) at.file.sender = order_.text.back() - '0';
    }

    void restart_receiver(server_group& db, server& at)
    {
        if (at.upstream != at.loaded.sender || !at.loaded.seal.empty()) at.upstream = -1;
        if (order_.what != kind::follow) return;
        db.connect_standbys();
        db.receive(order_.node);
        if (at.upstream != order_.other) fail("it does not stream");
    }

    void promote(server_group& db, server&)
    {
        if (planted_ != defect::no_promotion) db.promote(order_.node);
        if (planted_ != defect::seal_without_effect) return;
        // The planted defect: the WAL receivers that seemed stopped were only between two attempts
        // to connect.
        for (auto& each : db.servers) each.loaded.seal.clear();
    }

    failover_order order_;
    int session_;
    defect planted_;
    int server::* lock_ = nullptr;
    std::vector<statement> statements_;
    std::size_t next_ = 0;
    order_result result_{.is_done = true};
};

}  // namespace pgtorii::ha::test::search
