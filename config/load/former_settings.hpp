#pragma once

#include "config/load/file_reader.hpp"

#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

/// Names and words that Pgpool-II had up to some version, and what stands for them today.
/// Source: the sample files and release notes of Pgpool-II 3.0 to 4.7.
namespace pgtorii::config {

/// What stands today for a setting of an older file.
struct successor {
    severity level = severity::warning;
    std::string message;
    /// Names and values to write in its place; with none, the line can be deleted.
    std::vector<std::pair<std::string, std::string>> settings;
    std::string hint;  ///< Where `settings` can't tell all.
};

/// Looks at a whole file, since what an old name means may depend on other lines: a setting of
/// today's name always wins over one of its old name. Entries must outlive it.
class former_settings {
public:
    explicit former_settings(std::span<const file_entry> entries);

    /// Returns nullopt for a setting of today.
    std::optional<successor> successor_of(const file_entry& entry) const;

private:
    std::string_view value_of(std::string_view name) const;
    bool has(std::string_view name) const { return last_.contains(name); }
    bool is_on(std::string_view name) const;
    successor renamed(const file_entry& entry, const std::string& name,
                      const std::string& value) const;
    static std::optional<successor> reworded(const file_entry& entry);
    successor mode_of(const file_entry& entry) const;
    successor of_socket_directory(const file_entry& entry) const;
    successor of_removed(const file_entry& entry, std::string_view hint) const;
    void add_watchdog_parts(const file_entry& entry, successor& made) const;

    std::unordered_map<std::string_view, const file_entry*> last_;  // by name
};

/// A word of an older version in a value.
struct former_word {
    std::string_view old;
    std::string_view today;
    std::string value;  ///< The whole value with the word of today.
};

/// Returns nullopt if there is none in this value of a parameter that there still is.
std::optional<former_word> former_word_in(std::string_view name, std::string_view value);

/// Whether Pgpool-II once had a parameter `name`, and today neither it nor pgtorii has.
bool is_former_name(std::string_view name);

}  // namespace pgtorii::config
