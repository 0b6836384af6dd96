#pragma once

#include "config/load/load.hpp"
#include "config/text/secret.hpp"

#include <string>
#include <string_view>
#include <vector>

/// The PCP users in pcp.conf. A line is `user:hash`, with the unsalted MD5 hash of the password in
/// 32 hex digits.
/// Source: Pgpool-II, configuring-pcp-conf.
namespace pgtorii::config {

class pcp_users {
public:
    struct entry {
        std::string user;
        secret hash;  ///< 32 lower-case hex digits, from which the client computes its response.
    };

    /// Returns the user's hashes, any of which is accepted. The views are valid as long as this
    /// object.
    std::vector<std::string_view> hashes_of(std::string_view user) const;

    void add(entry parsed) { entries_.push_back(std::move(parsed)); }
    const std::vector<entry>& all() const { return entries_; }

private:
    std::vector<entry> entries_;
};

struct pcp_users_outcome {
    pcp_users users;
    std::vector<diagnostic> diagnostics;  ///< An error means that the file could not be read.
    int failure = 0;                      ///< The errno value if the file could not be read.

    bool has_errors() const { return any_error(diagnostics); }
};

/// Reads the file. An invalid line causes a warning, which never shows a hash or password. The
/// limits are 1 MiB and 100 diagnostics.
pcp_users_outcome load_pcp_conf(const std::string& path);
/// Like load_pcp_conf(), but parses `text`. `name` is the file name for diagnostics.
pcp_users_outcome load_pcp_conf_text(const std::string& name, std::string_view text);

}  // namespace pgtorii::config
