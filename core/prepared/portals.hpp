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
    /// It was bound in the segment that is being read: its server is not decided yet.
    static constexpr int unplaced = -1;
    /// The client has not closed it, but its server no longer has it.
    static constexpr int lost = -2;
    /// It runs a command that pgtorii answers itself.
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

/// What one great unit has needed is not kept for the small ones that follow: the longest list that
/// is.
inline constexpr std::size_t kept_count_max = 256;

/// The portals that a client has open, by name. Outside of a transaction none outlives its unit.
///
/// A Bind or Close counts from the moment it is read. After an error a server skips those that
/// follow, and a segment may have to be read again: so a journal keeps what each name meant before,
/// until the answer comes. Messages are read, sent and answered in one order, so each step costs
/// the same however many are under way.
class portals {
public:
    /// Returns null if no portal of that name is open. Valid until the next change.
    const portal* find(std::string_view name) const;
    bool is_empty() const { return named_.empty() && !unnamed_.is_open; }
    /// A portal is open on another server than `main`.
    bool has_away(int main) const { return !statements_away(main).empty(); }
    /// What those portals run.
    std::vector<prepared_ptr> statements_away(int main) const;
    bool has_named() const { return !named_.empty() && has_open_named(); }
    bool has_named_on(int node) const;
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
    /// Opens a local portal, without an entry in the journal.
    void open_command(std::string_view name, prepared_ptr statement,
                      std::shared_ptr<command_portal> command);
    void close(std::string_view name);
    /// The end of a transaction closes all of them.
    void close_all();
    /// The portals that were opened since the last call are on this server.
    void place(int node);
    /// Marks the portals of a server as lost. They no longer count as open.
    void lose(portal_loss loss);
    /// The client may have closed the portals of this server.
    void forget(int node);
    /// A transaction has ended on this server, and with AND CHAIN another has begun: no portal of
    /// before is left on others. Here some may be newer, and the server knows itself which it has.
    void forget_elsewhere(int node);

    /// For the journal. `type` is that of the message: 'B' or 'C'.
    void keep(char type, std::string_view name);
    /// The oldest message of the journal that was not sent goes to `node`, as `number` of its type.
    void note_sent(char type, int node, std::uint32_t number);
    void note_answered(char type, std::uint32_t number);
    /// The unit has failed, and its transaction is still there: names mean what they meant before
    /// the messages that were not answered.
    void bring_back();
    void forget_journal();

    /// The messages of the journal that were not sent will be read again: nothing is left of them.
    void go_back();

    void clear();

private:
    struct change {
        char type = 0;
        std::string name;
        portal was;
        std::uint32_t number = 0;
    };
    void undo_last();
    const portal* find_entry(std::string_view name) const;
    bool has_open_named() const;

    portal unnamed_;
    std::unordered_map<std::string, portal> named_;
    std::vector<std::string> unplaced_;
    std::vector<change> journal_;
    std::size_t answered_count_ = 0;  // at the head of the journal
    std::size_t sent_count_ = 0;      // likewise, the answered ones included
    portal_loss last_loss_;
};

}  // namespace pgtorii::core
