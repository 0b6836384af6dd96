#pragma once

#include <cstdint>
#include <filesystem>
#include <string>
#include <vector>

namespace pgtorii::core {

/// What the call asks for.
enum class verb : std::uint8_t {
    start,
    stop,
    reload,
    control,              // status, switchover and others: the first of verb_arguments
    help,                 // usage on standard error, exit 0
    version,              // version on standard error, exit 0
    check_config,         // reads all files and tells what is wrong with them
    check,                // the same, and asks the servers
    print_sample_config,  // on standard output
    print_manual,         // a page of it, on standard output
    init,                 // writes the files for a running cluster
    rejoin,               // makes a stopped server a standby
    route,                // off line: where statements would go
    passwd,               // makes password fields
    upgrade_config,       // writes an old pgpool.conf anew
    import_pgbouncer,     // makes a pgpool.conf of a pgbouncer.ini
};

/// How the running process ends, from the gentlest to the hardest.
enum class stop_mode : std::uint8_t {
    smart,      ///< Waits for all sessions.
    draining,   ///< Waits for open transactions, up to shutdown_timeout.
    fast,       ///< Cancels what runs, and tells the clients.
    immediate,  ///< Tells nobody.
};

/// A command line as Pgpool-II's program takes it. File names are absolute.
struct command_line {
    verb what = verb::start;
    std::filesystem::path config_file;        ///< -f
    std::filesystem::path hba_file;           ///< -a
    std::filesystem::path pcp_file;           ///< -F
    std::filesystem::path key_file;           ///< -k; empty: none is known.
    bool stays_in_foreground = false;         ///< -n
    bool discards_status = false;             ///< -D
    bool clears_oid_maps = false;             ///< -C
    bool is_debug = false;                    ///< -d
    bool checks_assertions = false;           ///< -x
    bool is_witness = false;                  ///< --witness
    stop_mode mode = stop_mode::smart;        ///< -m
    std::vector<std::string> verb_arguments;  ///< What stands behind "route" and its like; a page.
};

/// Where Debian's package of Pgpool-II has its files.
inline constexpr const char* configuration_directory = "/etc/pgpool2";
/// Where its RPM packages have them.
inline constexpr const char* rpm_directory = "/etc/pgpool-II";
/// Where our own files are, if there is a pgpool.conf.
inline constexpr const char* own_directory = "/etc/pgtorii";

/// Files that count when they stand beside pgpool.conf, and no option names another.
inline constexpr const char* hba_file_name = "pool_hba.conf";
inline constexpr const char* pcp_file_name = "pcp.conf";
inline constexpr const char* key_file_name = "pool_key";

/// What a command line means depends on these.
struct surroundings {
    std::filesystem::path current_directory;
    std::string home;
    std::string key_file;  ///< $PGPOOLKEYFILE
    /// Where the files are that no option names, and that are not beside pgpool.conf.
    std::filesystem::path configuration = configuration_directory;
};

/// Returns the first pgpool.conf in the directories of $PGTORII_CONFIG_PATH, or an empty path.
std::filesystem::path find_in_config_path();

/// Those of this process.
surroundings read_surroundings();

/// Sets the files that no option has named.
void fill_in_files(command_line& asked, const surroundings& around);

/// The key file without -k: $PGPOOLKEYFILE, pool_key beside pgpool.conf, or ~/.pgpoolkey.
std::filesystem::path default_key_file(const std::filesystem::path& config_file,
                                       const surroundings& around);

/// The Pgpool-II version that we pretend to be in version texts, and our own.
inline constexpr const char* pgpool_version = "4.7.2";
extern const char* const pgtorii_version;  ///< Defined by packaging/version.cmake.

}  // namespace pgtorii::core
