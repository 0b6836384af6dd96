#pragma once

#include "protocol/message.hpp"
#include "protocol/pg_error.hpp"

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace pgtorii::core {

/// Returns the first column of the body of a DataRow, or nullopt if that is NULL or incomplete.
inline std::optional<std::string_view> first_column(std::string_view row)
{
    constexpr std::size_t value_at = 6;
    if (row.size() < value_at) return std::nullopt;
    const auto length = protocol::read_uint32(std::as_bytes(std::span{row}).data() + 2);
    if (length > row.size() - value_at) return std::nullopt;  // NULL has all bits set
    return row.substr(value_at, length);
}

/// The replies to internal messages that were awaited together. True if all have succeeded.
struct query_result {
    bool has_succeeded = true;
    bool was_wait_canceled = false;  ///< See commit_wait.
    std::uint64_t shape = 0;         ///< The result type that a Describe has returned.
    std::vector<std::string> rows;   ///< The body of each DataRow.

    explicit operator bool() const { return has_succeeded; }
    /// Returns the last value in the first column, or an empty string.
    std::string value() const
    {
        for (auto row = rows.rbegin(); row != rows.rend(); ++row) {
            if (const auto column = first_column(*row)) return std::string{*column};
        }
        return {};
    }
};

/// Receives the replies to pgtorii's own messages. Unless a query awaits them, only an error is
/// kept.
class internal_replies {
public:
    /// Collects the following replies, until take_result().
    void begin_result()
    {
        result_.emplace();
        last_error_.reset();
    }
    /// Returns null if no query awaits its result.
    query_result* result() { return result_ ? &*result_ : nullptr; }
    query_result take_result() { return *std::exchange(result_, std::nullopt); }

    void fail(protocol::pg_error error)
    {
        if (result_) result_->has_succeeded = false;
        last_error_ = std::make_unique<protocol::pg_error>(std::move(error));
    }
    /// Returns the last error since begin_result() or take_error(), or null.
    const protocol::pg_error* last_error() const { return last_error_.get(); }
    std::unique_ptr<protocol::pg_error> take_error() { return std::move(last_error_); }
    std::string error_message() const { return last_error_ ? last_error_->message : ""; }

    /// Records the statement that has caused the last error, if it was to replay a setting.
    void note_refused_setting(std::string sql) { refused_setting_ = std::move(sql); }
    const std::string& refused_setting() const { return refused_setting_; }
    void forget_error()
    {
        last_error_.reset();
        refused_setting_.clear();
    }

    /// Keeps the value of a query that has run on the primary before it is needed.
    void prefetch(std::string sql, std::string value)
    {
        prefetched_.emplace(std::move(sql), std::move(value));
    }
    bool has_prefetched() const { return !prefetched_.empty(); }
    std::optional<std::string> take_prefetched(std::string_view sql)
    {
        const auto found = prefetched_.find(sql);
        if (found == prefetched_.end()) return std::nullopt;
        return std::move(prefetched_.extract(found).mapped());
    }
    void forget_prefetched()
    {
        if (has_prefetched()) prefetched_.clear();
    }

    /// True while a connection is read for pgtorii alone. Never true during a wait.
    bool is_reading() const { return is_reading_; }
    void set_reading(bool is_reading) { is_reading_ = is_reading; }
    /// True if the client receives each ParameterStatus nevertheless.
    bool reports_parameters() const { return reports_parameters_; }
    void report_parameters(bool reports) { reports_parameters_ = reports; }

private:
    std::optional<query_result> result_;
    std::unique_ptr<protocol::pg_error> last_error_;
    std::string refused_setting_;
    std::map<std::string, std::string, std::less<>> prefetched_;
    bool is_reading_ = false;
    bool reports_parameters_ = false;
};

}  // namespace pgtorii::core
