#pragma once

#include "core/base/clock.hpp"
#include "core/prepared/inferred_types.hpp"
#include "core/prepared/prepare_command.hpp"
#include "core/prepared/statement_memory.hpp"
#include "core/settings/session_settings.hpp"
#include "routing/sql/statement_facts.hpp"

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

namespace pgtorii::core {

/// A prepared statement, of the protocol or of SQL (a server has one space of names for both): all
/// that is needed to prepare it again on another link.
struct prepared_statement {
    /// Never used twice in a worker: tells two statements of one name apart.
    std::uint64_t id = 0;
    /// Equal for statements of equal text, types and text settings, whose sessions share links;
    /// zero: shared with nobody.
    mutable std::uint64_t content = 0;
    std::string name;  ///< The client's, its significant part; empty: the unnamed statement.
    /// Its name on links where they are shared, so that equal names of several sessions don't meet,
    /// and equal contents do; empty: the client's.
    mutable std::string shared_name;
    const std::string& link_name() const { return shared_name.empty() ? name : shared_name; }
    std::string text;     ///< Of SQL: the PREPARE statement itself.
    bool is_sql = false;  ///< Made by PREPARE.
    /// Too long to be kept: it is only where it was made, and of its text the beginning is known.
    bool is_cut = false;
    bool infers_types = false;  ///< has_undeclared_parameter()
    std::vector<std::uint32_t> declared_types;
    mutable inferred_types inferred;
    /// Returns the types that a replay declares.
    std::span<const std::uint32_t> parameter_types() const
    {
        return inferred.are_required() ? inferred.oids() : declared_types;
    }
    /// Returns true if a replay runs the PREPARE command. Only a Parse can declare types by OID.
    bool is_replayed_as_sql() const { return is_sql && !inferred.are_required(); }
    /// Returns the text for a replay by Parse.
    std::string_view query() const { return is_sql ? read_prepare_command(text).query : text; }
    routing::query_facts_ptr facts;
    /// Returns true if pgtorii answers the statement itself, so that no server can prepare it.
    bool is_command() const
    {
        return facts && facts->first().destination == routing::destination::local;
    }
    /// In the copy that a portal holds: what set_config() assigns with the bound parameters.
    std::vector<routing::assignment> bound_assignments;
    /// If that is not certain: the custom settings that the parameters name.
    std::vector<std::string> bound_names;
    bool has_bound_settings() const { return !bound_assignments.empty() || !bound_names.empty(); }
    /// Requires `facts`.
    std::span<const routing::assignment> assignments() const
    {
        return bound_assignments.empty() ? facts->first().assignments : bound_assignments;
    }
    /// By which its text was read: its constants keep what they meant then. The server
    /// may correct them before it completes the Parse; see note_shown_setting().
    mutable session_settings::text_settings_ptr text_settings;
    std::string search_path;  ///< Of then: the statement that had set it.
    bool is_unread = false;   ///< Its session has discarded its plan.
    /// A server will read the text once more before it runs it.
    bool is_read_anew(const std::string& search_path_now) const
    {
        return is_unread || search_path != search_path_now;
    }
    /// TimeZone or the like has changed since its Parse. A server may have read it under other
    /// values than `text_settings`, as after ANALYZE: its rows are its session's alone.
    mutable bool may_be_misread = false;
    /// What its client has been told of its result (shape_of_row; no_result_shape); zero: nothing.
    mutable std::uint64_t shape = 0;
    /// server_connection::connected_at of the connection that has reported `shape`.
    mutable clock::time_point described_on{};
};

/// What a server goes by of the name of a statement or portal: SQL cuts longer ones, and its tables
/// compare no more of those of the protocol (NAMEDATALEN).
inline std::string_view significant_part(std::string_view name)
{
    constexpr std::size_t significant_bytes = 63;
    return name.substr(0, significant_bytes);
}

/// What the names of shared statements on links begin with.
inline constexpr std::string_view shared_name_prefix = "pgtorii_";

inline std::string shared_name_of(std::uint64_t content)
{
    constexpr std::string_view digits = "0123456789abcdef";
    std::string name{shared_name_prefix};
    for (int shift = 60; shift >= 0; shift -= 4) name.push_back(digits[content >> shift & 15U]);
    return name;
}

/// The id of a name on a link of which it isn't known what it stands for there.
inline constexpr std::uint64_t unknown_statement = 0;

/// The mark of resolve_commits stays prepared on a server connection, and belongs to no session.
inline constexpr const char* mark_statement_name = "pgtorii_mark";
inline constexpr std::uint64_t mark_statement = ~std::uint64_t{0};
/// The names and the id of the queries of catalog lookups.
inline constexpr std::string_view catalog_statement_prefix = "pgtorii_catalog_";
inline constexpr std::uint64_t catalog_statement = mark_statement - 1;

struct reset_statement {
    std::string name;
    std::string_view sql;
};

/// Returns the statements that reset a connection after user code, in order. They stay prepared
/// with the id `catalog_statement`.
inline const std::array<reset_statement, 2>& reset_statements()
{
    static const std::array<reset_statement, 2> all{
        {{"pgtorii_reset_role", "RESET ROLE"}, {"pgtorii_reset_all", "RESET ALL"}}};
    return all;
}

/// The shape of a statement without a result.
inline constexpr std::uint64_t no_result_shape = 1;

/// What a link has under a name.
struct placed_statement {
    std::uint64_t id = 0;
    std::uint64_t content = 0;
    std::uint64_t shape = 0;  ///< As far as somebody has asked for it here.
    std::uint64_t types = 0;  ///< inferred_types::hash()
    bool is_closed = false;   ///< A Close of it is under way.
    bool is_unread = false;   ///< Its text will be read once more, by the settings of then.
    /// Returns what a server has after a replay of the statement.
    static placed_statement replayed(const prepared_statement& statement, std::uint64_t shape = 0)
    {
        return {statement.id, statement.content, shape, statement.inferred.replayed_hash()};
    }
    /// It is this one, or another one (of whatever session) that does the same.
    bool serves_as(const prepared_statement& wanted) const
    {
        return has_content_of(wanted) &&
               (types == wanted.inferred.hash() || types == wanted.inferred.replayed_hash());
    }
    bool has_content_of(const prepared_statement& wanted) const
    {
        return id == wanted.id || (content != 0 && content == wanted.content);
    }
};

/// The ids of a worker's statements and their contents; no other worker gives the same ones. A link
/// that has come from another worker just has nothing that is known here.
class statement_ids {
public:
    /// `key_bytes_max`: for all the contents that are known at one time.
    statement_ids(int worker, std::size_t key_bytes_max)
        : key_bytes_max_(key_bytes_max),
          last_((static_cast<std::uint64_t>(worker) + 1) << 48)
    {
    }

    std::uint64_t next() { return ++last_; }
    /// The id of what `key` describes. Forgets all when there are too many: the same content then
    /// gets a new id, and is prepared once more.
    std::uint64_t content_of(std::string&& key);

private:
    const std::size_t key_bytes_max_;
    std::uint64_t last_;
    std::unordered_map<std::string, std::uint64_t> contents_;
    std::size_t key_bytes_ = 0;
};

inline std::uint64_t statement_ids::content_of(std::string&& key)
{
    if (const auto known = contents_.find(key); known != contents_.end()) return known->second;
    constexpr std::size_t entry_bytes = 100;
    if (key_bytes_ + key.size() + entry_bytes > key_bytes_max_) {
        contents_.clear();
        key_bytes_ = 0;
    }
    key_bytes_ += key.size() + entry_bytes;
    return contents_.emplace(std::move(key), next()).first->second;
}

using prepared_ptr = std::shared_ptr<const prepared_statement>;

/// Statements by the client's names. Mostly there is but the unnamed one, which takes no memory of
/// its own.
class statements_by_name {
public:
    /// Null: none has that name.
    const prepared_statement* find(const std::string& name) const { return get(name).get(); }
    const prepared_ptr& get(const std::string& name) const
    {
        static const prepared_ptr none;
        if (name.empty()) return unnamed_;
        const auto found = named_.find(name);
        return found == named_.end() ? none : found->second;
    }
    void set(const prepared_ptr& statement)
    {
        (statement->name.empty() ? unnamed_ : named_[statement->name]) = statement;
    }
    void erase(const std::string& name)
    {
        if (name.empty()) {
            unnamed_ = nullptr;
        } else {
            named_.erase(name);
        }
    }
    template <class Visit>
    void for_each_named(Visit visit) const
    {
        for (const auto& [name, statement] : named_) visit(statement);
    }
    void clear_named()
    {
        if (!named_.empty()) named_ = {};
    }
    void clear()
    {
        unnamed_ = nullptr;
        clear_named();
    }
    bool empty() const { return !unnamed_ && named_.empty(); }

private:
    prepared_ptr unnamed_;
    std::unordered_map<std::string, prepared_ptr> named_;
};

/// The statements that servers have accepted from this session, by the client's name.
class prepared_statements {
public:
    prepared_ptr find(const std::string& name) const
    {
        return by_name_ ? by_name_->statements.get(name) : nullptr;
    }
    template <class Visit>
    void for_each_named(Visit visit) const
    {
        if (by_name_) by_name_->statements.for_each_named(visit);
    }
    void add(const prepared_ptr& statement)
    {
        if (!by_name_) by_name_ = std::make_unique<table>();
        const auto* const before = by_name_->statements.find(statement->name);
        if (before == statement.get()) return;
        by_name_->count(before, statement.get());
        by_name_->statements.set(statement);
    }
    /// Adds a statement of PREPARE, whose reply does not include the parameter types.
    void add_undescribed(const prepared_ptr& statement)
    {
        add(statement);
        if (statement->infers_types) by_name_->undescribed.insert(statement->name);
    }
    bool has_undescribed() const { return by_name_ && !by_name_->undescribed.empty(); }
    /// Returns the statements whose types a server has yet to be asked for, each only once.
    std::vector<prepared_ptr> take_undescribed()
    {
        std::vector<prepared_ptr> taken;
        if (!by_name_) return taken;
        for (const auto& name : std::exchange(by_name_->undescribed, {}))
            taken.push_back(find(name));
        return taken;
    }
    /// The server has read a text anew: `read` tells under what.
    void note_reading(const prepared_ptr& read)
    {
        const auto* const known = by_name_ ? by_name_->statements.find(read->name) : nullptr;
        if (known && known != read.get() && known->text == read->text) add(read);
    }
    /// DISCARD PLANS of the session.
    void note_plans_discarded()
    {
        std::vector<prepared_ptr> unread;
        for_each_named([&unread](const prepared_ptr& each) {
            auto now = std::make_shared<prepared_statement>(*each);
            now->is_unread = true;
            unread.push_back(std::move(now));
        });
        for (const auto& each : unread) add(each);
    }
    void remove(const std::string& name)
    {
        if (by_name_) by_name_->erase(name);
    }
    /// Removes that statement, unless its name has gone to another one since.
    void remove(const prepared_statement& statement)
    {
        const auto* const known = by_name_ ? by_name_->statements.find(statement.name) : nullptr;
        if (known && known->id == statement.id) by_name_->erase(statement.name);
    }
    /// All but the unnamed one.
    void clear_named()
    {
        if (!by_name_) return;
        const auto unnamed = find({});
        by_name_ = nullptr;
        if (unnamed) add(unnamed);
    }

    /// Bytes that these take, about; and those of all sessions. Any thread.
    std::size_t size() const { return by_name_ ? by_name_->bytes : 0; }
    std::size_t memory() const { return by_name_ ? by_name_->memory.bytes() : 0; }
    static std::size_t total_size() { return total_.load(std::memory_order_relaxed); }

private:
    inline static std::atomic<std::size_t> total_{0};

    struct table {
        statements_by_name statements;
        std::set<std::string> undescribed;  // names in `statements`
        std::size_t bytes = 0;
        statement_memory memory;

        table() = default;
        table(const table&) = delete;
        table& operator=(const table&) = delete;
        ~table()
        {
            total_ -= bytes;
            statements.for_each_named([this](const prepared_ptr& each) { memory.remove(*each); });
        }
        static std::size_t size_of(const prepared_statement* of)
        {
            constexpr std::size_t fixed = 400;
            return of ? fixed + of->name.size() + of->text.size() : 0;
        }
        void count(const prepared_statement* gone, const prepared_statement* come)
        {
            const auto change = size_of(come) - size_of(gone);  // may wrap, and wraps back
            bytes += change;
            total_ += change;
            if (come && !come->name.empty()) memory.add(*come);
            if (gone && !gone->name.empty()) memory.remove(*gone);
        }
        void erase(const std::string& name)
        {
            const auto* const gone = statements.find(name);
            if (!gone) return;
            count(gone, nullptr);
            undescribed.erase(name);
            statements.erase(name);
        }
    };
    std::unique_ptr<table> by_name_;  // null: most sessions never prepare anything
};

}  // namespace pgtorii::core
