#pragma once

#include "config/load/load.hpp"
#include "config/text/lexer.hpp"

#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace pgtorii::config {

/// `name = value` of a file, not yet looked at.
struct file_entry {
    std::string name;
    std::string value;
    std::string file;
    std::size_t line = 0;
    bool shares_line = false;  ///< There is another one on its line.
};

/// Reads a file and its includes into a list of entries, in their order. Of names and values it
/// asks the parameter table only to tell a second setting on a line from a value that lacks its
/// quotes, and what to propose in the place of a line that can't be read.
class file_reader {
public:
    /// `kept` has texts, by path, that are used instead of the files.
    explicit file_reader(std::map<std::string, std::string> kept = {}) : kept_(std::move(kept)) {}

    void read_main(const std::string& path);
    void read_text(const std::string& name, std::string_view bytes, int depth = 0);

    std::vector<file_entry>& entries() { return entries_; }
    std::vector<diagnostic>& diagnostics() { return diagnostics_; }
    std::map<std::string, std::string>& texts() { return texts_; }
    const std::set<std::string>& secret_files() const { return secret_files_; }

private:
    struct setting;

    bool is_line_plain(const lexer& input, const std::string& file, const token& first);
    void read_setting(lexer& input, const std::string& file, const token& name, int depth);
    void add_entry(const setting& read, const std::string& value);
    bool is_on_line_of_last(const std::string& file, std::size_t line) const;
    static std::optional<std::string> complaint_of(const setting& read);
    std::optional<std::string> judge(setting& read, const std::string& wrong);
    void include(const std::string& file, const token& given, int depth, bool has_secrets);
    int load_bytes(const std::string& path, std::string& bytes);
    void report(diagnostic remark);
    void stop(const std::string& file, std::size_t line, std::string message);

    std::vector<file_entry> entries_;
    std::vector<diagnostic> diagnostics_;
    std::map<std::string, std::string> texts_;  // by path
    std::map<std::string, std::string> kept_;
    std::set<std::string> secret_files_;
    std::size_t bytes_read_ = 0;
    int include_count_ = 0;
    bool is_stopped_ = false;  // a bound was hit
};

}  // namespace pgtorii::config
