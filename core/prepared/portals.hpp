#pragma once

#include "core/prepared/prepared_statements.hpp"

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

namespace pgtorii::core {

class command_portal;

/// A portal of the client, and the server that has it.
struct portal {
    /// The Bind has been read, but not yet routed to a node.
    static constexpr int unplaced = -1;
    /// The client has not closed the portal, but its server no longer has it.
    static constexpr int lost = -2;
    /// The portal runs a command that pgtorii answers itself.
    static constexpr int local = -3;

    prepared_ptr statement;
    int node = unplaced;
    bool is_open = false;
    /// The parameters and formats of its Bind if the query cache has answered: no server has the
    /// portal then.
    std::shared_ptr<const std::string> cached_arguments{};
    std::shared_ptr<command_portal> command{};  ///< Null unless the portal is local.
};

/// Why portals were lost.
struct portal_loss {
    int node = -1;
    std::string cause{};  ///< The server's message, if it has sent one.
    bool is_recovery_conflict = false;
};

/// A list with a larger capacity is freed after use, so that one large request does not hold memory
/// during the small ones that follow.
inline constexpr std::size_t kept_count_max = 256;

/// The portals that a client has open, by name. Outside a transaction, no portal outlives its
/// request.
///
/// A Bind or Close takes effect here as soon as it is read. But a server skips messages after an
/// error, and unsent messages may have to be read again. So a journal keeps the previous portal of
/// each name until the reply arrives. Messages are read, sent and answered in the same order, so
/// each step takes constant time.
class portals {
public:
    /// Returns null if no portal of that name is open. Valid until the next change.
    const portal* find(std::string_view name) const;
    bool is_empty() const { return named_.empty() && !unnamed_.is_open; }
    /// Returns true if a portal is open on a node other than `main`.
    bool has_on_other_nodes(int main) const { return !statements_on_other_nodes(main).empty(); }
    /// Returns the statements of the portals that are open on nodes other than `main`.
    std::vector<prepared_ptr> statements_on_other_nodes(int main) const;
    bool has_named() const { return !named_.empty() && has_open_named(); }
    bool has_named_on(int node) const;
    /// Returns the number of named portals whose commands pgtorii answers itself.
    std::size_t named_command_count() const;
    /// Returns the statements of lost portals, including those whose Close is not answered yet.
    std::vector<prepared_ptr> lost_statements(bool includes_unnamed) const;
    /// Returns null unless the portal of this name is lost.
    prepared_ptr lost_statement(std::string_view name) const;
    const portal_loss& last_loss() const { return last_loss_; }

    void open(std::string_view name, prepared_ptr statement);
    /// Opens the unnamed portal on `node`, without an entry in the journal.
    void open_unnamed(const prepared_ptr& statement, int node)
    {
        unnamed_ = {.statement = statement, .node = node, .is_open = true};
    }
    /// Opens the unnamed portal for a cache hit. `node` will get it if the client uses it again.
    void open_cached(prepared_ptr statement, std::string_view arguments, int node);
    /// Opens a portal for a command that pgtorii answers itself, without an entry in the journal.
    void open_command(std::string_view name, prepared_ptr statement,
                      std::shared_ptr<command_portal> command);
    void close(std::string_view name);
    /// Closes all portals, as the end of a transaction does.
    void close_all();
    /// Applies a completed CLOSE, or CLOSE ALL if `name` is empty.
    void close_cursor(std::string_view name);
    /// Assigns the portals that were opened since the last call to this node.
    void place(int node);
    /// Marks the portals of a server as lost. They no longer count as open.
    void lose(portal_loss loss);
    /// Forgets the portals of this node, because the client may have closed them.
    void forget(int node);
    /// Forgets the portals of all other nodes, after COMMIT or ROLLBACK AND CHAIN on `node`. The
    /// portals of `node` stay: some may belong to the new transaction, and the server rejects the
    /// rest.
    void forget_elsewhere(int node);

    /// Saves the current portal of this name in the journal, before a Bind ('B') or Close ('C').
    void keep(char type, std::string_view name);
    /// Records that the oldest unsent message of the journal goes to `node`. `number` is its
    /// sequence number among the messages of its type.
    void note_sent(char type, int node, std::uint32_t number);
    void note_answered(char type, std::uint32_t number);
    /// Undoes the unanswered messages after a request has failed in a transaction that is still
    /// open.
    void undo_unanswered();
    void forget_journal();

    /// Undoes the unsent messages, which will be read again.
    void rewind();

    void clear();

private:
    struct change {
        char type = 0;
        std::string name;
        portal previous;
        /// The message's sequence number among those of its type.
        std::uint32_t number = 0;
    };
    /// Spares the portals whose Bind is unanswered: they follow the statement that has completed.
    template <class Predicate>
    void close_earlier_if(Predicate is_closed);
    void undo_last();
    const portal* find_entry(std::string_view name) const;
    bool has_open_named() const;

    portal unnamed_;
    std::unordered_map<std::string, portal> named_;
    std::vector<std::string> unplaced_;  // the names of portals that have no node yet
    std::vector<change> journal_;
    std::size_t answered_count_ = 0;  // the leading journal entries that are answered
    std::size_t sent_count_ = 0;      // the leading journal entries that are sent or answered
    portal_loss last_loss_;
};

}  // namespace pgtorii::core
