#pragma once

#include "config/parameters/parameter.hpp"
#include "config/parameters/settings.hpp"
#include "config/text/problem.hpp"

#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

namespace pgtorii::config {

enum class change_failure : std::uint8_t {
    unknown_name,
    not_in_session,  // the parameter is one of the whole process
    bad_value,
    denied,
};

struct change_error {
    change_failure what = change_failure::bad_value;
    problem told;  ///< Pgpool-II's words.
};

/// What one session has changed by PGPOOL SET, on top of the configuration. It survives a reload:
/// what the session has set stays the session's, the rest is the file's. Not transactional, as in
/// Pgpool-II. Unlike there, a bad boolean is an error, and no case stays without an answer.
class session_changes {
public:
    /// PGPOOL SET `name` TO `value`; without a value PGPOOL RESET `name` and SET ... TO DEFAULT.
    /// Values are checked as in the file; `configured` is what the file says. Nothing has changed
    /// when it gives an error.
    [[nodiscard]] std::optional<change_error> change(std::string_view name,
                                                     std::optional<std::string_view> value,
                                                     const settings& configured,
                                                     privilege asker = privilege::user);

    /// PGPOOL RESET ALL.
    void clear() { changes_.clear(); }
    bool empty() const { return changes_.empty(); }

    /// The session's settings: `configured` with the changes. A change that its asker could not
    /// make now has no effect, so that a reload which turns logging on applies to every user.
    settings over(const settings& configured) const;

private:
    struct entry {
        const parameter* row;
        value wanted;
        privilege asker;

        bool is_allowed(const settings& configured) const;
    };
    std::vector<entry> changes_;  // one for each row at most
};

}  // namespace pgtorii::config
