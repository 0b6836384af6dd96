#pragma once

#include "config/load/load.hpp"
#include "config/text/secret.hpp"

#include <string>
#include <string_view>
#include <vector>

/// pcp.conf: who may administer by PCP. A line is `user:hash`, with the MD5 hash of the password
/// alone, in 32 hex digits. Source: Pgpool-II, configuring-pcp-conf.
namespace pgtorii::config {

class pcp_users {
public:
    struct entry {
        std::string user;
        secret hash;  ///< 32 hex digits in lower case, which the client's answer is made of.
    };

    /// A user may have several hashes; each of them lets him in. Valid as long as this object.
    std::vector<std::string_view> hashes_of(std::string_view user) const;

    void add(entry made) { entries_.push_back(std::move(made)); }
    const std::vector<entry>& all() const { return entries_; }

private:
    std::vector<entry> entries_;
};

struct pcp_users_outcome {
    pcp_users users;
    std::vector<diagnostic> diagnostics;  ///< An error means that the file could not be read.
    int failure = 0;                      ///< Its errno, if the system has refused to read it.

    bool has_errors() const { return any_error(diagnostics); }
};

/// Reads the file. A line that lets nobody in is a warning, which never shows a
/// hash or password.
/// Bounds: 1 MiB, 100 remarks.
pcp_users_outcome load_pcp_conf(const std::string& path);
/// The same for a text; `name` stands for the file.
pcp_users_outcome load_pcp_conf_text(const std::string& name, std::string_view text);

}  // namespace pgtorii::config
