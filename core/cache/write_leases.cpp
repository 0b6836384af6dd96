#include "core/cache/write_leases.hpp"

#include <charconv>
#include <string_view>
#include <utility>

namespace pgtorii::core {

namespace {

constexpr std::string_view any_table = "*";

/// Parses a table's writer count. memcached pads a decremented number with spaces. A value that is
/// not a number counts as a write.
std::uint64_t writer_count_in(const std::string* text)
{
    if (!text) return 0;
    std::uint64_t count = 1;
    std::from_chars(text->data(), text->data() + text->size(), count);
    return count;
}

/// Validates the list of pgtorii processes from memcached, whose names become part of commands.
bool is_process_list(std::string_view text)
{
    return text.size() % write_leases::name_bytes == 0 &&
           text.size() <= write_leases::process_count_max * write_leases::name_bytes &&
           text.find_first_not_of("0123456789abcdef") == std::string_view::npos;
}

}  // namespace

void write_leases::begin(const std::string& write, std::vector<std::string> tables)
{
    for (const auto& each : tables) ++write_counts_[each];
    writes_.emplace(write, std::move(tables));
}

void write_leases::end(const std::string& write)
{
    const auto found = writes_.find(write);
    if (found == writes_.end()) return;
    for (const auto& each : found->second) {
        if (--write_counts_[each] == 0) write_counts_.erase(each);
    }
    writes_.erase(found);
}

std::string write_leases::lease_text() const
{
    if (write_counts_.size() > lease_table_count_max) return std::string{any_table};
    std::string text;
    for (const auto& [table, count] : write_counts_) text.append(table).append(1, ' ');
    return text;
}

std::string write_leases::renew(const std::string& generation)
{
    if (announced_generation_ != generation) {
        announced_generation_ = generation;
        is_listed_ = false;
        counted_.clear();
    }
    std::string commands;
    std::erase_if(counted_, [&](const std::string& table) {
        if (write_counts_.contains(table)) return false;
        commands += count_command(item_name(generation, 'w', table), false, process_share);
        return true;
    });
    commands +=
        set_command(item_name(generation, 'l', own_name_), lease_text(), lease_life.count());
    if (!std::exchange(is_listed_, true)) {
        const auto list = item_name(generation, 'm', {});
        commands += add_command(list, {}) + append_command(list, own_name_);
    }
    for (const auto& [table, writes] : write_counts_) {
        if (!counted_.insert(table).second) continue;
        const auto count = item_name(generation, 'w', table);
        commands += add_command(count, "0") + count_command(count, true, process_share);
    }
    return commands;
}

void write_leases::check_listing(const std::string& generation,
                                 const memcached_response::values& found)
{
    const auto* const list = value_of(found, item_name(generation, 'm', {}));
    if (!list || !list->contains(own_name_)) is_listed_ = false;
}

std::string write_leases::items(const std::string& generation) const
{
    auto names = " " + item_name(generation, 'm', {});
    for (std::size_t at = 0; at < process_list_.size(); at += name_bytes)
        names += " " +
                 item_name(generation, 'l', std::string_view{process_list_}.substr(at, name_bytes));
    return names;
}

void write_leases::note_process_list(const std::string& generation,
                                     const memcached_response::values& found)
{
    const auto* const list = value_of(found, item_name(generation, 'm', {}));
    if (list && *list != newest_process_list_ && is_process_list(*list))
        newest_process_list_ = *list;
}

void write_leases::adopt_process_list()
{
    process_list_ = newest_process_list_;
}

write_leases::write_status write_leases::judge(const std::string& generation,
                                               const std::string& table,
                                               const memcached_response::values& found) const
{
    const auto count = writer_count_in(value_of(found, item_name(generation, 'w', table)));
    write_status status{.is_written = count % process_share != 0};
    if (count < process_share) return status;
    // If the process list has changed, assume a write: the writer may be a process whose lease (its
    // list of tables being written) was not fetched.
    const auto* const list = value_of(found, item_name(generation, 'm', {}));
    if (!list || *list != process_list_) return {.is_written = true};
    for (std::size_t at = 0; at < process_list_.size(); at += name_bytes) {
        const auto process = std::string_view{process_list_}.substr(at, name_bytes);
        const auto* const lease = value_of(found, item_name(generation, 'l', process));
        if (!lease)
            status.expired_processes += process;
        else if (*lease == any_table || lease->contains(table))
            status.is_written = true;
    }
    // If no lease has expired, the nonzero count cannot come from a dead process.
    if (status.expired_processes.empty()) status.is_written = true;
    return status;
}

}  // namespace pgtorii::core
