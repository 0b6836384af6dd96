#pragma once

// The lexical settings decide which characters and tokens a server finds in the bytes of a text:
// client_encoding, standard_conforming_strings and backslash_quote. A server applies them when it
// receives a Query or a Parse, so a stored text must be sent again under the values of that moment.

#include <array>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::core {

/// The statement that has set each setting, by name. Other settings are as at start-up, and so are
/// all if the pointer is null.
using settings_by_name = std::map<std::string, std::string>;
using settings_by_name_ptr = std::shared_ptr<const settings_by_name>;

struct setting_statement {
    std::string name;
    std::string sql;
    bool operator==(const setting_statement&) const = default;
};

bool is_lexical_setting(std::string_view name);

/// The lexical settings that a server reports with ParameterStatus.
inline constexpr std::array<std::string_view, 2> reported_lexical_names{
    "client_encoding", "standard_conforming_strings"};

/// Returns true if `name` is a lexical setting that may change or invalidate `sql`.
bool depends_on(std::string_view sql, std::string_view name);
bool depends_on_lexical_settings(std::string_view sql);

/// Returns `settings`, changed so that `sql` reads as it did under `read_under`. Returns the same
/// pointer if no change is needed.
settings_by_name_ptr with_lexical_settings(const settings_by_name_ptr& settings,
                                           std::string_view sql,
                                           const settings_by_name_ptr& read_under);

/// Returns `settings`, changed so that `name` has `value`. Returns the same pointer if it is
/// evident that no change is needed.
settings_by_name_ptr with_value(const settings_by_name_ptr& settings, std::string_view name,
                                std::string_view value, std::string_view at_start_up);

/// Returns true if `name` has changed from `before` to `after`, and its new value may be one under
/// which the lexer misreads texts. `name` is client_encoding or standard_conforming_strings.
bool may_have_become_nonstandard(std::string_view name, const settings_by_name_ptr& before,
                                 const settings_by_name_ptr& after, std::string_view at_start_up);

/// A statement, with the lexical settings under which a server has read it.
struct recorded_statement {
    std::string sql;
    settings_by_name_ptr read_under{};  ///< Only those on which `sql` depends.

    bool operator==(const recorded_statement& other) const;
};

/// Follows the lexical settings of a connection through a series of statements.
class lexical_state {
public:
    /// Notes a SET, or a RESET if `sql` is empty. Ignores other settings than the lexical ones.
    void follow(const std::string& name, std::string_view sql);
    void reset_all() { settings_.clear(); }

    /// Returns the statements that must surround `statement`, so that it reads as it first did and
    /// the connection returns to this state. They use SET LOCAL if `is_local`.
    struct detour {
        std::vector<setting_statement> before;
        std::vector<setting_statement> after;
        bool is_needed() const { return !before.empty(); }
    };
    detour detour_for(const recorded_statement& statement, bool is_local = false) const;

private:
    settings_by_name settings_;
};

/// Rewrites SET [SESSION | LOCAL] as SET LOCAL.
std::string as_local(std::string_view set);

}  // namespace pgtorii::core
