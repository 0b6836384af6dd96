#pragma once

#include "core/settings/session_settings.hpp"

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <unordered_map>

namespace pgtorii::core {

/// Remembers which settings pg_settings has listed as changed on one server connection. That view
/// costs a server six times as much as SHOW ALL, which lacks the source of a value. While SHOW ALL
/// returns the same values, the remembered list replaces the view. It cannot show a SET that has
/// changed no value, so it is not used where a SET is likely.
class listed_settings {
public:
    enum class source : std::uint8_t {
        view,      ///< Read only pg_settings.
        both,      ///< Read both, and call remember().
        show_all,  ///< Read only SHOW ALL, and call confirm().
    };
    /// Returns what the next check should read for a session with these recorded settings.
    source source_for(const session_settings::link_settings_ptr& recorded) const;
    /// Stores `list`, the changed settings according to pg_settings. `values` are the bodies of the
    /// rows of SHOW ALL, read together with `list`.
    void remember(const session_settings::link_settings_ptr& recorded,
                  std::span<const std::string> values, std::string_view list);
    /// Returns the remembered list of changed settings if the rows of SHOW ALL are unchanged.
    /// Otherwise forgets it and returns nullopt.
    std::optional<std::string> confirm(const session_settings::link_settings_ptr& recorded,
                                       std::span<const std::string> values);
    /// Records a statement that may well change a setting, so the next check reads the view.
    void expect_change() { expects_change_ = true; }
    /// Records a completed session state check. If it has found unrecorded settings, the remembered
    /// lists may contain them, and are dropped.
    void note_checked(bool is_as_recorded)
    {
        expects_change_ = false;
        if (!is_as_recorded) lists_.clear();
    }

private:
    struct entry {
        std::uint64_t values = 0;  // a hash of the output of SHOW ALL
        std::string list;          // the changed settings according to pg_settings
    };
    std::unordered_map<std::uint64_t, entry> lists_;  // by a hash of the recorded settings
    bool expects_change_ = false;
};

}  // namespace pgtorii::core
