#pragma once

#include "config/load/file_reader.hpp"

#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

/// Maps parameter names and values of older Pgpool-II versions to their current equivalents.
/// Source: the sample files and release notes of Pgpool-II 3.0 to 4.7.
namespace pgtorii::config {

/// The current equivalent of an obsolete setting.
struct successor {
    severity level = severity::warning;
    std::string message;
    /// The names and values to write instead. If there are none, the line can be deleted.
    std::vector<std::pair<std::string, std::string>> settings;
    std::string hint;  ///< Additional advice, if `settings` is not sufficient.
};

/// Translates obsolete settings. It needs the whole file, because the meaning of an old name can
/// depend on other lines: the current name always overrides the old one. The entries must outlive
/// this object.
class former_settings {
public:
    explicit former_settings(std::span<const file_entry> entries);

    /// Returns nullopt if the setting is not obsolete.
    std::optional<successor> successor_of(const file_entry& entry) const;

private:
    std::string_view value_of(std::string_view name) const;
    bool has(std::string_view name) const { return last_.contains(name); }
    bool is_on(std::string_view name) const;
    successor renamed(const file_entry& entry, const std::string& name,
                      const std::string& value) const;
    static std::optional<successor> for_old_keyword(const file_entry& entry);
    successor mode_of(const file_entry& entry) const;
    successor for_socket_directory(const file_entry& entry) const;
    successor for_removed(const file_entry& entry, std::string_view hint) const;
    void add_derived_watchdog_settings(const file_entry& entry, successor& replacement) const;

    std::unordered_map<std::string_view, const file_entry*> last_;  // the last entry of each name
};

/// An obsolete keyword in a parameter value.
struct obsolete_keyword {
    std::string_view old;
    std::string_view current;
    std::string value;  ///< The whole value with the keyword replaced.
};

/// Finds an obsolete keyword in the value of a current parameter. Returns nullopt if there is none.
std::optional<obsolete_keyword> obsolete_keyword_in(std::string_view name, std::string_view value);

/// Returns true if `name` is a parameter that only older versions of Pgpool-II have.
bool is_former_name(std::string_view name);

}  // namespace pgtorii::config
