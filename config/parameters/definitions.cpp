#include "config/parameters/definitions.hpp"

#include "config/parameters/words.hpp"
#include "config/text/text.hpp"
#include "core/base/ascii.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>

namespace pgtorii::config {
namespace {

/// The key=value pairs of a definition. Each is taken once, and the first problem is kept.
class definition_reader {
public:
    explicit definition_reader(std::string_view text)
    {
        for (text = trimmed(text); !text.empty() && !failure_; text = trimmed(text)) read(text);
    }

    std::optional<std::string> take(std::string_view key)
    {
        const auto found = std::ranges::find(pairs_, key, &pair::first);
        if (found == pairs_.end()) return std::nullopt;
        auto taken = std::move(found->second);
        pairs_.erase(found);
        return taken;
    }

    /// Takes a name of a database or role, which PostgreSQL limits to 63 bytes.
    std::string take_name(std::string_view key)
    {
        constexpr std::size_t name_bytes_max = 63;
        return take(key).value_or("").substr(0, name_bytes_max);
    }

    std::optional<int> take_number(std::string_view key)
    {
        const auto text = take(key);
        return text ? std::optional{number_of(key, *text, 0, 1'000'000'000)} : std::nullopt;
    }

    std::optional<std::chrono::seconds> take_seconds(std::string_view key)
    {
        return take_number(key).transform([](int count) { return std::chrono::seconds{count}; });
    }

    /// Takes the pairs whose keys have this prefix, without it.
    std::vector<std::pair<std::string, std::string>> take_all(std::string_view prefix)
    {
        std::vector<pair> taken;
        std::erase_if(pairs_, [&](const pair& each) {
            if (!each.first.starts_with(prefix) || each.first == prefix) return false;
            taken.emplace_back(each.first.substr(prefix.size()), each.second);
            return true;
        });
        return taken;
    }

    int number_of(std::string_view key, std::string_view text, int least, int most)
    {
        int number = 0;
        const auto* const end = text.data() + text.size();
        const auto [at, error] = std::from_chars(text.data(), end, number);
        if (error != std::errc{} || at != end || number < least || number > most)
            fail(fmt::format("{} must be an integer from {} to {}", key, least, most));
        return number;
    }

    void fail(std::string message, std::string hint = {})
    {
        if (!failure_) failure_ = problem{std::move(message), std::move(hint)};
    }

    /// Returns the first problem. A pair that nobody has taken is one.
    std::optional<problem> finish()
    {
        if (std::ranges::contains(pairs_, "password", &pair::first))
            fail("a definition cannot contain a password", "Put it into pool_passwd.");
        if (!pairs_.empty())
            fail(fmt::format("key {} is not recognized", in_quotes(pairs_.front().first)));
        return failure_;
    }

private:
    using pair = std::pair<std::string, std::string>;

    void read(std::string_view& text)
    {
        const auto equals = text.find('=');
        const std::string key{trimmed(text.substr(0, equals))};
        if (equals == text.npos || key.empty() || key.find_first_of(" \t") != key.npos)
            return fail("the value is not a list of key=value pairs",
                        "Put a value that contains spaces in double quotes.");
        if (std::ranges::contains(pairs_, key, &pair::first))
            return fail(fmt::format("key {} is given twice", in_quotes(key)));
        text = trimmed(text.substr(equals + 1));
        const bool is_quoted = text.starts_with('\'') || text.starts_with('"');
        pairs_.emplace_back(key, is_quoted ? read_quoted(text) : read_word(text));
    }

    static std::string read_word(std::string_view& text)
    {
        const auto word = text.substr(0, text.find_first_of(" \t"));
        text.remove_prefix(word.size());
        return std::string{word};
    }

    /// A doubled quote stands for one.
    std::string read_quoted(std::string_view& text)
    {
        const char quote = text.front();
        std::string content;
        for (std::size_t at = 1; at < text.size(); ++at) {
            if (text[at] == quote && (++at == text.size() || text[at] != quote)) {
                text.remove_prefix(at);
                return content;
            }
            content += text[at];
        }
        fail("a quoted value is not terminated");
        return {};
    }

    std::vector<pair> pairs_;
    std::optional<problem> failure_;
};

std::vector<server_host> take_hosts(definition_reader& reader)
{
    const auto names = reader.take("host").value_or(socket_directory);
    const int port = reader.number_of("port", reader.take("port").value_or("5432"), 1, 65535);
    std::vector<server_host> hosts;
    for (const auto name : split_list(names, ',')) hosts.push_back({std::string{name}, port});
    if (hosts.empty()) reader.fail("host is empty");
    return hosts;
}

std::optional<pool_mode> take_pool_mode(definition_reader& reader)
{
    const auto text = reader.take("pool_mode");
    if (!text) return std::nullopt;
    for (const auto& each : word_lists::pool_modes) {
        if (each.text == *text) return static_cast<pool_mode>(each.number);
    }
    reader.fail(fmt::format("{} is not a pool mode", in_quotes(*text)),
                "Available values: session, transaction, statement.");
    return std::nullopt;
}

/// Rejects the startup parameters that are not settings, because they would redirect the login.
std::vector<std::pair<std::string, std::string>> take_settings(definition_reader& reader)
{
    auto taken = reader.take_all("set.");
    for (const auto& [name, value] : taken) {
        const auto lower = lower_case(name);
        if (lower == "user" || lower == "database" || lower == "replication" ||
            lower == "options" || lower.starts_with("_pq_."))
            reader.fail(fmt::format("{} is not a setting of a session", in_quotes(name)),
                        "Use the keys user and dbname, and one set.NAME for each setting.");
    }
    return taken;
}

}  // namespace

std::string server_host::key() const
{
    const auto lower = lower_case(name);
    const bool is_local =
        name.starts_with('/') || lower == "localhost" || name == "127.0.0.1" || name == "::1";
    return fmt::format("{} {}", is_local ? "" : lower, port);
}

boost::system::result<database_definition, problem> parse_database_definition(std::string text)
{
    definition_reader reader{text};
    database_definition parsed;
    parsed.name = reader.take_name("name");
    if (parsed.name.empty())
        reader.fail("the definition has no name", "Write it like name=shop host=db1.");
    parsed.hosts = take_hosts(reader);
    const auto balance = reader.take("load_balance_hosts").value_or("round-robin");
    parsed.is_round_robin = balance == "round-robin";
    if (!parsed.is_round_robin && balance != "disable")
        reader.fail("load_balance_hosts must be round-robin or disable");
    parsed.dbname = reader.take_name("dbname");
    parsed.user = reader.take_name("user");
    parsed.pool_mode = take_pool_mode(reader);
    parsed.pool_size = reader.take_number("pool_size");
    parsed.min_pool_size = reader.take_number("min_pool_size");
    parsed.reserve_pool_size = reader.take_number("reserve_pool_size");
    parsed.max_db_connections = reader.take_number("max_db_connections");
    parsed.server_lifetime = reader.take_seconds("server_lifetime");
    parsed.auth_user = reader.take_name("auth_user");
    parsed.auth_query = reader.take("auth_query").value_or("");
    parsed.auth_dbname = reader.take_name("auth_dbname");
    if (parsed.auth_user.empty() && !parsed.auth_query.empty())
        reader.fail("auth_query requires auth_user");
    parsed.settings = take_settings(reader);
    if (auto failure = reader.finish()) return std::move(*failure);
    parsed.text = std::move(text);
    return parsed;
}

boost::system::result<user_definition, problem> parse_user_definition(std::string text)
{
    definition_reader reader{text};
    user_definition parsed;
    parsed.name = reader.take_name("name");
    if (parsed.name.empty())
        reader.fail("the definition has no name", "Write it like name=alice pool_size=5.");
    parsed.pool_size = reader.take_number("pool_size");
    parsed.reserve_pool_size = reader.take_number("reserve_pool_size");
    parsed.max_user_connections = reader.take_number("max_user_connections");
    parsed.query_timeout = reader.take_seconds("query_timeout");
    parsed.transaction_timeout = reader.take_seconds("transaction_timeout");
    parsed.idle_transaction_timeout = reader.take_seconds("idle_transaction_timeout");
    parsed.client_idle_timeout = reader.take_seconds("client_idle_timeout");
    if (auto failure = reader.finish()) return std::move(*failure);
    parsed.text = std::move(text);
    return parsed;
}

}  // namespace pgtorii::config
