#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

/// The files of a data directory, and the output of PostgreSQL's programs. No I/O.
namespace pgtorii::admin::rejoin {

enum class server_state : std::uint8_t {
    shut_down,   ///< A primary that was stopped cleanly.
    crashed,     ///< A primary that was not stopped cleanly. Only its WAL shows its last LSN.
    in_recovery  ///< A standby, stopped cleanly or not.
};

struct control_data {
    std::uint64_t system_identifier = 0;
    server_state state = server_state::shut_down;
    std::uint32_t timeline_id = 0;
    /// The data files depend on the WAL up to this LSN, or further if the state is `crashed`.
    std::uint64_t position = 0;
    std::uint64_t segment_bytes = 16 << 20;
    std::uint64_t page_bytes = 8192;  ///< The WAL block size.
    bool wal_logs_hint_bits = false;  ///< Data checksums or wal_log_hints are on.
    bool is_backup = false;  ///< The data is not yet consistent after a base backup or a rewind.
    friend bool operator==(const control_data&, const control_data&) = default;
};

/// Parses the untranslated output of pg_controldata. Throws `failure`.
control_data parse_control_data(std::string_view text);

/// Returns max_connections and the other limits of a standby, from the same output.
std::map<std::string, std::string> parse_control_limits(std::string_view text);
/// Returns true if that output shows a cluster in which no object has ever been created.
bool is_unused_cluster(std::string_view text);

/// Returns the word that follows `label` in `text`, or an empty one.
std::string_view word_after(std::string_view text, std::string_view label);

/// The command line of the server's last start.
struct start_options {
    std::string program;
    std::vector<std::string> arguments;  ///< -D and the settings, except those with a password.
};

start_options parse_postmaster_opts(std::string_view text);

/// Returns a configuration file without the lines whose name, in lower case, `is_removed` accepts.
std::string without_settings(std::string_view text,
                             const std::function<bool(const std::string&)>& is_removed);
/// Returns a configuration file in which `settings` replace the lines with the same names.
std::string with_settings(std::string_view text,
                          const std::map<std::string, std::string>& settings);

/// Replaces %p, %f and %% for the file at `path`.
std::string expand_archive_command(std::string_view text, std::string_view path);

enum class data_condition : std::uint8_t {
    intact,     ///< The data files are usable. Others, such as configuration, may be missing.
    rewinding,  ///< pg_rewind may have changed some data files.
    unusable,   ///< Only a base backup can repair the data.
};

/// The record of an unfinished `pgtorii rejoin`. It replaces the contents of PG_VERSION: PostgreSQL
/// then refuses to start, and that is the only file that pg_rewind neither overwrites nor removes.
struct journal {
    data_condition condition = data_condition::intact;
    int major = 0;          ///< PostgreSQL's major version, which PG_VERSION contained.
    std::string saved{};    ///< The directory with the saved files.
    std::string source{};   ///< The primary's timeline and its starting LSN when the run began.
    std::string boot_id{};  ///< The kernel's boot ID, to detect a reboot.
    friend bool operator==(const journal&, const journal&) = default;
};

std::string format_journal(const journal& entry);
/// Returns nullopt for an ordinary PG_VERSION. Throws `failure` if the journal is damaged.
std::optional<journal> parse_journal(std::string_view text);

}  // namespace pgtorii::admin::rejoin
