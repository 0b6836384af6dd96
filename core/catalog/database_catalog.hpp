#pragma once

#include "core/base/clock.hpp"
#include "core/state/catalog_signs.hpp"

#include <atomic>
#include <cstdint>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>

namespace pgtorii::core {

/// Whether what this process knows of one database's catalog still holds. Any thread.
///
/// Invariants:
/// - Facts and cached results are used only while is_confirmed(), and only of this `generation`.
/// - The stamp (routing/catalog/catalog_stamp.hpp) was taken before any fact of this generation
/// was.
class database_catalog : public catalog_signs {
public:
    /// Of the last stamp. Unlike `generation` it is the same in every pgtorii.
    std::atomic<std::uint64_t> stamp_hash{0};

    /// An administrator has revoked set_config(), so checks can't limit their waits for locks.
    std::atomic<bool> refuses_set_config{false};

    /// The stamp should be compared again, or must be.
    bool is_due(clock::time_point now) const
    {
        return now >= due_at_.load(std::memory_order_acquire);
    }
    bool is_confirmed(clock::time_point now) const { return now < confirmed_until_.load(); }
    /// True for one of those who find it due while it is confirmed, and again after a second.
    bool claim_check(clock::time_point now);

    /// A question for the stamp, before it is sent.
    struct check {
        std::uint64_t epoch;
        clock::time_point began;
    };
    check begin_check(clock::time_point now) const;
    /// `outdated`: a change has become known since the check began.
    enum class finding : std::uint8_t { outdated, first, same, changed };
    /// Its answer. It confirms the catalog for two `interval`s, and is due again after one. An
    /// empty stamp, of a server that refuses to tell, equals none.
    finding end_check(const check& asked, std::string stamp, clock::duration interval);

    /// Returns true if all facts that were used since `since` belong to this current `stamp`.
    bool is_unchanged_since(clock::time_point since, std::string_view stamp) const;

    /// See routing::aftermath. Counters are kept once a stamp that was taken after them is
    /// compared.
    bool has_counters(std::string_view counters) const;
    void keep_counters(std::string counters);

    /// It may have changed: nothing is used until the stamp has been compared.
    void doubt();
    /// It has changed.
    void changed();
    /// `version`: what memcached says of all databases. Another one means DDL through any pgtorii.
    void note_shared_version(std::string_view version);

    /// Some session's safety or routing depends on its facts, so every session has to report what
    /// may change it. Otherwise nobody asks the server anything for that.
    bool is_relied_on() const { return is_relied_on_.load(std::memory_order_relaxed); }
    void rely_on();

private:
    void expire();

    std::atomic<clock::time_point> due_at_{clock::time_point::min()};
    std::atomic<clock::time_point> confirmed_until_{clock::time_point::min()};
    std::atomic<bool> is_relied_on_{false};
    mutable std::mutex mutex_;
    std::uint64_t epoch_ = 0;  // checks that began in an earlier one confirm nothing
    std::optional<std::string> stamp_;
    std::string counters_;
    std::string shared_version_;
    clock::time_point changed_at_ = clock::time_point::min();  // when a change became known
};

}  // namespace pgtorii::core
