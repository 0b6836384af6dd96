#include "core/catalog/catalog_service.hpp"

#include "core/base/ascii.hpp"
#include "core/catalog/defaults_check.hpp"
#include "core/runtime/log/log.hpp"
#include "protocol/startup.hpp"
#include "routing/catalog/joined_facts.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <string>
#include <string_view>
#include <utility>

namespace pgtorii::core {

using runtime::task;

namespace {

/// Start-up parameters that many clients send and that no name depends on: sessions that differ in
/// these share what is known.
bool is_of_no_matter(std::string_view name)
{
    constexpr std::array<std::string_view, 6> known{"application_name",   "DateStyle",
                                                    "IntervalStyle",      "TimeZone",
                                                    "extra_float_digits", "statement_timeout"};
    return std::ranges::any_of(
        known, [name](std::string_view each) { return equals_ignoring_case(name, each); });
}

/// Returns the primary if it accepts connections and passes its health check, or -1.
int open_primary(const ha::cluster_view& view)
{
    if (!view.is_valid(view.primary)) return -1;
    const auto& node = view.nodes[static_cast<std::size_t>(view.primary)];
    return node.is_closed || node.is_doubtful ? -1 : view.primary;
}

/// The key of a namespace: what the start-up message says of it, the defaults, and the statements
/// since.
std::string key_of(const pool& of, const std::vector<std::string>& statements)
{
    auto key = std::to_string(of.defaults_id) + '\0';
    for (const auto& [name, value] : protocol::startup_settings(of.key)) {
        if (is_of_no_matter(name)) continue;
        key.append(name).push_back('\0');
        key.append(value).push_back('\0');
    }
    for (const auto& each : statements) {
        key.push_back('\0');
        key.append(each);
    }
    return key;
}

task<> open_spare_connection(internal_connection& connection, link_pool& links,
                             std::shared_ptr<pool> of, int node)
{
    const auto failure = co_await connection.open(of, node, true);
    if (failure && failure->what == internal_connection::error::kind::not_admitted)
        links.note_refused(*of);
    connection.release();
}

task<> find_process(internal_connection& connection, std::shared_ptr<pool> of, int node,
                    std::uint32_t pid, std::function<void(std::optional<bool>)> told)
{
    bool runs = false;
    const auto note_row = [&runs](std::uint32_t, std::span<const std::byte>) {
        return runs = true;
    };
    auto failure = co_await connection.open(of, node);
    if (!failure) {
        connection.query(
            fmt::format(
                "SELECT pid FROM pg_catalog.pg_stat_activity WHERE pid OPERATOR(pg_catalog.=) {}",
                pid),
            1);
        failure = co_await connection.exchange(note_row);
    }
    connection.release();
    told(failure ? std::nullopt : std::optional{runs});
}

}  // namespace

catalog_service::catalog_service(link_home& home, catalog_generations& generations,
                                 catalog_observers observers,
                                 std::function<void(std::uint64_t)> on_answered)
    : home_(home),
      generations_(generations),
      observers_(std::move(observers)),
      on_answered_(std::move(on_answered)),
      known_primary_(home.view->primary),
      open_primary_(open_primary(*home.view)),
      memo_(static_cast<std::size_t>(home.settings->fact_cache_size) / 2)
{
}

const routing::catalog_namespace_ptr& catalog_service::space_of(const asker& who)
{
    auto& settings = who.settings;
    if (settings.known_namespace()) return settings.known_namespace();
    if (space_bytes_ > static_cast<std::size_t>(home_.settings->fact_cache_size) / 8) {
        std::erase_if(spaces_, [](const auto& each) { return each.second.use_count() == 1; });
        space_bytes_ = 0;
    }
    auto statements = settings.namespace_statements();
    space_key_ = who.pool->key;
    fmt::format_to(std::back_inserter(space_key_), "{:016x}{:08x}{}", who.pool->defaults_id.load(),
                   who.pool->edition, who.pool->name);
    space_key_.push_back('\0');
    for (const auto& each : statements) space_key_.append(each).push_back('\0');
    auto& space = spaces_[space_key_];
    if (!space) {
        const auto make_namespace = [&](std::vector<std::string> with) {
            auto made = std::make_unique<routing::catalog_namespace>();
            made->key = key_of(*who.pool, with);
            made->statements = std::move(with);
            space_bytes_ += 2 * sizeof(routing::catalog_namespace) + 3 * space_key_.size();
            return made;
        };
        space = make_namespace(std::move(statements));
        if (auto others = settings.namespace_statements("role"); others != space->statements)
            space->without_role = make_namespace(std::move(others));
    }
    settings.remember_namespace(space);
    return settings.known_namespace();
}

const routing::catalog_facts* catalog_service::resolve(const asker& who,
                                                       const routing::query_facts_ptr& text,
                                                       routing::revision floor)
{
    if (routing::has_no_catalog_names(*text)) return &no_names_;
    const auto& space = space_of(who);
    if (const auto* const known = memo_.find(space.get(), text.get(), floor)) return known;
    const auto facts_of_part = [&](const auto& part) { return resolve(who, part, floor); };
    if (auto joined = routing::join_facts_of_parts(*text, std::cref(facts_of_part)))
        return memo_.put(space, text, floor, std::move(*joined));
    auto found = who.catalog.resolve(*space, *text, floor);
    if (found.signature != 0) space->signature = found.signature;
    if (!found.missing.empty()) return nullptr;
    if (!found.facts.is_catalog_hidden)
        return memo_.put(space, text, found.is_provisional ? 0 : floor, std::move(found.facts));
    space->retry_at = home_.loop.now() + std::chrono::seconds{1};  // no lookup would help
    return nullptr;
}

bool catalog_service::renew(const asker& who)
{
    const auto now = home_.loop.now();
    if (!who.catalog.is_confirmed(now)) return false;
    if (!who.may_connect || !who.settings.is_certain() || now < space_of(who)->retry_at.load() ||
        !who.catalog.claim_check(now))
        return true;
    // A check that is still under way will do.
    lookup_request request{.pool = who.pool,
                           .space = space_of(who),
                           .text = nullptr,
                           .asked_at = who.catalog.last_check() + clock::duration{1}};
    const bool is_shared = config::pool_mode_of(*home_.settings, who.pool->user, who.pool->name) !=
                           config::pool_mode::session;
    start([this, &catalog = who.catalog, request = std::move(request),
           is_shared](internal_connection& timer) {
        return check_soon(timer, catalog, request, is_shared);
    });
    return true;
}

/// Waits for the request that found the check due, so that both use one connection. A shared pool
/// that needs only one is given longer, because the request may have to log in first.
task<> catalog_service::check_soon(internal_connection& timer, database_catalog& catalog,
                                   lookup_request request, bool is_shared)
{
    using std::chrono::milliseconds;
    constexpr milliseconds longest_pause{32};
    constexpr milliseconds usual_limit{62};
    constexpr milliseconds longest_limit{900};  // after a second, the check is claimed again
    milliseconds waited{};
    for (milliseconds pause{2};; pause = std::min(2 * pause, longest_pause)) {
        (void)co_await timer.pause(pause);
        waited += pause;
        const auto& pool = *request.pool;
        const int primary = home_.view->primary;
        home_.idle.release_until_parked(pool, primary);
        const auto count = home_.links.link_count(pool, primary);
        const bool is_patient = is_shared && count == 1 && !link_pool::has_waiters(pool);
        if (home_.links.has_parked(pool, primary) || (home_.idle.has(pool) && count == 0) ||
            waited >= (is_patient ? longest_limit : usual_limit))
            break;
    }
    (void)submit(catalog, std::move(request));
}

bool catalog_service::ask(const asker& who, const routing::query_facts_ptr& text,
                          std::uint64_t session)
{
    if (!who.may_connect || !who.settings.is_certain() ||
        home_.settings->catalog_wait_timeout.count() == 0 ||
        home_.loop.now() < space_of(who)->retry_at.load())
        return false;
    const auto wake = [this, &loop = home_.loop, session] {
        loop.post([this, session] { on_answered_(session); });
    };
    return submit(who.catalog, {who.pool, space_of(who), text, who.begun, clock::now(), wake});
}

bool catalog_service::submit(database_catalog& catalog, lookup_request request)
{
    auto database = request.pool->name;
    const auto notify = [this, &loop = home_.loop, id = last_job_ + 1] {
        loop.post([this, id] {
            if (const auto found = jobs_.find(id); found != jobs_.end())
                found->second.connection.interrupt();
        });
    };
    const auto outcome =
        catalog.lookups.add(std::move(request), home_.settings->catalog_wait_timeout, notify);
    if (outcome == lookup_queue::outcome::needs_reader) {
        start([this, database = std::move(database)](internal_connection& connection) {
            return read_catalog(connection, database);
        });
    }
    return outcome != lookup_queue::outcome::refused;
}

task<> catalog_service::read_catalog(internal_connection& connection, std::string database)
{
    catalog_reader reader{home_, connection, generations_, std::move(database), observers_};
    co_await reader.run();
}

void catalog_service::start(job_function work)
{
    const auto id = ++last_job_;
    auto& root = jobs_.try_emplace(id, home_).first->second.root;
    root = run(id, std::move(work));
    root.start();
}

task<> catalog_service::run(std::uint64_t id, job_function work)
{
    try {
        co_await work(jobs_.at(id).connection);
    } catch (const std::exception& thrown) {
        runtime::log::write(
            config::message_level::error, {},
            {.message = "catalog lookup failed with an internal error", .detail = thrown.what()});
    }
    home_.loop.defer([this, id] { jobs_.erase(id); });
}

void catalog_service::open_spare(const std::shared_ptr<pool>& of, int node)
{
    start([this, of, node](internal_connection& connection) {
        return open_spare_connection(connection, home_.links, of, node);
    });
}

bool catalog_service::check_defaults(const std::shared_ptr<pool>& of)
{
    if (open_primary_ < 0) return false;
    if (!of->family->history.begin_check(clock::now())) return true;
    start([this, of, node = open_primary_](internal_connection& connection) {
        return check_pool_defaults(connection, home_.links, of, node);
    });
    return true;
}

void catalog_service::ask_process(const std::shared_ptr<pool>& of, int node, std::uint32_t pid,
                                  std::function<void(std::optional<bool>)> told)
{
    start([of, node, pid, told = std::move(told)](internal_connection& connection) {
        return find_process(connection, of, node, pid, told);
    });
}

void catalog_service::on_view_changed()
{
    for (auto& [id, each] : jobs_) each.connection.on_view_changed();
    // A new primary may lack DDL of the old one, and have some that a standby lacked when asked.
    const int primary = home_.view->primary;
    if (std::exchange(known_primary_, primary) != primary && primary >= 0) generations_.doubt_all();
    // Sessions that have waited for the primary go on now. Without facts, their reads would count
    // as unknown functions.
    const int open = open_primary(*home_.view);
    if (std::exchange(open_primary_, open) == open || open < 0) return;
    for (const auto& [key, space] : spaces_) space->retry_at = clock::time_point{};
}

}  // namespace pgtorii::core
