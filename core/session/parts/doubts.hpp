#pragma once

#include "core/session/parts/ddl_series.hpp"
#include "routing/sql/statement_facts.hpp"

#include <cstdint>

namespace pgtorii::core {

/// What statements with an unknown verdict have left open in a session, until a server is asked.
/// What may be left on a connection is in server_link::doubt.
struct doubts {
    /// The revision of the catalog on which a verdict of this transaction first relied, or zero.
    std::uint64_t revision = 0;
    routing::name_mask used_names = 0;     ///< By its writes and its code.
    routing::name_mask changed_names = 0;  ///< By the DDL of the transaction.
    /// Of what memcached said of all databases then.
    std::uint32_t shared_version = 0;
    /// What the DDL of the transaction concerns.
    routing::ddl_scope ddl = routing::ddl_scope::none;
    /// The transaction may have defined code that names a custom setting.
    bool of_setting_names = false;
    bool has_shared_version = false;
    /// The transaction may have changed the catalog.
    bool of_catalog = false;
    /// So may code that another session has changed during the transaction.
    bool is_overtaken = false;
    /// search_path or the role may differ from what the record of settings says.
    bool of_namespace = false;
    /// A link may be in doubt.
    bool of_links = false;
    /// A link may have unconfirmed names of custom settings.
    bool of_names = false;
    /// The transaction has run unknown code, which may run again as it ends: deferred triggers,
    /// cursors WITH HOLD.
    bool of_end = false;
    /// The transaction may have changed the settings that a login reports.
    bool of_defaults = false;
    /// The transaction has run DDL, which those who share a memcached must hear of.
    bool has_written_cluster = false;
    /// TimeZone or the like may have changed since the session got its links, and a server may have
    /// read a shared statement under a value that no record shows any more.
    bool of_literals = false;
    /// The session may have temporary objects, which hide permanent ones of the same name.
    bool has_temporary = false;
    core::ddl_series ddl_series;

    bool may_have_changed_catalog() const { return of_catalog || ddl != routing::ddl_scope::none; }
    /// The catalog's facts may not describe the session's next statement.
    bool void_facts() const { return of_catalog || of_namespace; }
    /// The end of the transaction has something to look at.
    bool are_open() const { return void_facts() || revision != 0 || of_end || of_setting_names; }
};

}  // namespace pgtorii::core
