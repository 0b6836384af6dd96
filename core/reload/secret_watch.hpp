#pragma once

#include "core/base/clock.hpp"

#include <chrono>
#include <cstddef>
#include <map>
#include <optional>
#include <string>

namespace pgtorii::core {

/// A digest of a file's contents when it was read. Times and inodes are left out, because they can
/// change without the content, and the content without them.
struct file_digest {
    int failure = 0;  ///< An errno value, or 0.
    std::size_t hash = 0;
    bool is_empty = true;
    bool ends_with_newline = false;

    bool operator==(const file_digest&) const = default;
};

using file_digests = std::map<std::string, file_digest>;  ///< By path.

/// Decides when a group of files that belong together is loaded again. Does no I/O.
class secret_watch {
public:
    /// Rejected files are tried again after this time, since ssl_passphrase_command may recover.
    static constexpr std::chrono::minutes retry_period{5};

    explicit secret_watch(file_digests applied = {});

    /// Returns true if the files should be loaded: they have changed, and the previous call has
    /// seen the same contents.
    bool observe(const file_digests& found, clock::time_point now);
    /// Records that the files of the last observe() cannot be used.
    void reject(std::string reason, clock::time_point now);

    /// Whether the last observe() has seen a change that the next one must confirm.
    bool is_changing() const { return is_changing_; }
    const file_digests& applied() const { return applied_; }
    /// Why changed files are not in effect, or empty.
    const std::string& rejection() const { return rejection_; }

private:
    file_digests applied_;
    file_digests seen_;
    bool is_changing_ = false;
    std::optional<clock::time_point> retry_at_;
    std::string rejection_;
};

}  // namespace pgtorii::core
