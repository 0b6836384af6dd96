#include "core/catalog/catalog_service.hpp"

#include "core/base/ascii.hpp"
#include "protocol/startup.hpp"
#include "routing/catalog/catalog_stamp.hpp"
#include "routing/catalog/function_study.hpp"
#include "routing/rules/choose_node.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <random>
#include <string>
#include <string_view>
#include <utility>

namespace pgtorii::core {

namespace {

routing::relation_cache_limits limits_of(const config::settings& settings)
{
    // Each of Pgpool-II's processes has a cache of its own; here all clients share one.
    const auto names = static_cast<std::size_t>(std::max(settings.relcache_size, 1)) *
                       static_cast<std::size_t>(settings.num_init_children);
    return {.entry_count_max = names,
            .life_time = settings.relcache_expire,
            .verdict_count_max = names};
}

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

/// The key of a namespace: what the start-up message says of it, and the statements since.
std::string key_of(const pool& of, const std::vector<std::string>& statements)
{
    std::string key;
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

}  // namespace

catalog_service::catalog_service(link_home& home, catalog_generations& generations,
                                 std::function<void(std::uint64_t)> on_answered,
                                 std::function<void()> on_changed)
    : home_(home),
      generations_(generations),
      on_answered_(std::move(on_answered)),
      on_changed_(std::move(on_changed)),
      known_primary_(home.view->primary),
      open_primary_(open_primary(*home.view)),
      random_(std::random_device{}()),
      cache_(limits_of(*home.settings))
{
}

void catalog_service::reconfigure()
{
    cache_.set_limits(limits_of(*home_.settings));
}

const routing::catalog_namespace_ptr& catalog_service::space_of(const asker& who)
{
    const auto& of = *who.pool;
    auto& settings = who.settings;
    if (settings.known_namespace()) return settings.known_namespace();
    auto statements = settings.namespace_statements();
    // Most sessions come like the last one, before and after a SET LOCAL ROLE.
    auto& last = statements.empty() ? last_plain_ : last_set_;
    if (!last.space || last.pool_key != of.key || last.space->statements != statements) {
        const auto key = key_of(of, statements);
        last.space = cache_.space_of(key, of.database, std::move(statements),
                                     {generations_.of(of.database), &who.catalog.generation});
        last.pool_key = of.key;
    }
    settings.remember_namespace(last.space);
    return settings.known_namespace();
}

bool catalog_service::renew(const asker& who)
{
    const auto now = home_.loop.now();
    if (!who.catalog.is_confirmed(now)) return false;
    if (who.may_connect && who.settings.is_certain() && who.catalog.claim_check(now))
        (void)check_stamp(who);
    return true;
}

/// Has the stamp compared, unless that is under way here. Returns those who wait for it; null: it
/// can't be asked now.
std::vector<catalog_service::deferred>* catalog_service::check_stamp(const asker& who)
{
    auto* const catalog = &who.catalog;
    if (const auto found = checks_.find(catalog); found != checks_.end()) return &found->second;
    const auto now = home_.loop.now();
    const auto space = space_of(who);
    // A standby may have the catalog of before.
    const int primary = home_.view->primary;
    const bool has_primary = home_.view->is_valid(primary) &&
                             !home_.view->nodes[static_cast<std::size_t>(primary)].is_closed;
    const int node = has_primary ? primary : node_to_ask();
    if (node < 0 || now < space->refused_until) return nullptr;
    home_.idle.release_pool(*who.pool);
    const auto turn = home_.links.take_look_up_turn(*who.pool);
    if (turn == link_pool::look_up_turn::none) return nullptr;

    const auto stamp = std::make_shared<std::string>();
    const auto take_row = [stamp](std::span<const std::byte> body) {
        std::array<std::optional<std::string_view>, 1> fields;
        if (!routing::read_row(body, fields) || !fields[0]) return false;
        *stamp = *fields[0];
        return true;
    };
    const auto told = [this, catalog, space, stamp,
                       asked = catalog->begin_check(now)](catalog_lookup::failure outcome) {
        using enum routing::look_up_failure;
        if (outcome == busy) {
            // The next who wants to know asks again.
        } else if (outcome && *outcome != refused_text) {
            space->refused_until =
                home_.loop.now() + (*outcome == not_admitted
                                        ? routing::relation_cache::long_refusal_time
                                        : routing::relation_cache::refusal_time);
        } else if (catalog->end_check(asked, *stamp, home_.settings->catalog_check_interval) ==
                   database_catalog::finding::changed) {
            on_changed_();
        }
        on_checked(*catalog);
    };
    checks_[catalog] = {};
    start(++last_other_,
          {.pool = who.pool,
           .node = node,
           .turn = turn,
           .space = std::make_shared<routing::catalog_namespace>(),
           .reads_whole_catalogs = true},
          {.sql = routing::stamp_sql(home_.settings->memory_cache_enabled), .take_row = take_row},
          told);
    const auto found = checks_.find(catalog);  // it may be over already
    return found == checks_.end() ? nullptr : &found->second;
}

void catalog_service::on_checked(database_catalog& catalog)
{
    const auto waiting = std::move(checks_.extract(&catalog).mapped());
    for (const auto& each : waiting) {
        const bool is_asked = catalog.is_confirmed(home_.loop.now()) &&
                              ask_names(each.of, each.space, each.text, each.session);
        if (!is_asked) on_answered_(each.session);
    }
}

/// The primary; or, when it is so configured, a node as a session would choose it. While that one
/// is away, any other: reads go on without a primary.
int catalog_service::node_to_ask() const
{
    const auto& view = *home_.view;
    const bool asks_any =
        home_.settings->relcache_query_target == config::catalog_node::load_balance_node;
    int node = view.primary;
    if (asks_any) {
        node = routing::choose_node(view, nullptr,
                                    std::uniform_real_distribution<double>{0.0, 1.0}(random_));
    }
    const auto is_there = [&view](int id) {
        return view.is_valid(id) && !view.nodes[static_cast<std::size_t>(id)].is_closed;
    };
    if (is_there(node)) return node;
    if (is_there(view.primary)) return view.primary;
    const auto other = std::ranges::find_if(
        view.nodes, [&](const auto& each) { return is_there(each.id) && !each.is_astray; });
    return other == view.nodes.end() ? -1 : other->id;
}

bool catalog_service::ask(const asker& who, const routing::query_facts_ptr& text,
                          std::uint64_t session)
{
    if (!who.may_connect || !who.settings.is_certain() ||
        home_.settings->catalog_wait_timeout.count() == 0) {
        return false;
    }
    auto* const waiting = is_confirmed(who) ? nullptr : check_stamp(who);
    // Also if a quick server has answered the check before anything had to wait for it.
    if (who.catalog.is_confirmed(home_.loop.now()))
        return ask_names(who.pool, space_of(who), text, session);
    constexpr std::size_t waiting_count_max = 10'000;
    if (!waiting || waiting->size() >= waiting_count_max) return false;
    waiting->push_back({.of = who.pool, .space = space_of(who), .text = text, .session = session});
    return true;
}

bool catalog_service::ask_names(const std::shared_ptr<pool>& of,
                                const routing::catalog_namespace_ptr& space,
                                const routing::query_facts_ptr& text, std::uint64_t session)
{
    const int node = node_to_ask();
    if (node < 0) return false;
    using asked = routing::relation_cache::asked;
    routing::relation_cache::look_up started;
    const auto answer = cache_.ask(space, text, session, home_.loop.now(), started);
    if (answer != asked::start) return answer == asked::waiting;
    const auto id = started.id;
    home_.idle.release_pool(*of);  // a link among them is as good as any
    const auto turn = home_.links.take_look_up_turn(*of);
    const auto question = std::make_shared<routing::catalog_question>(std::move(started.names));
    if (turn == link_pool::look_up_turn::none) {
        on_told(id, *question, routing::look_up_failure::busy);
        return false;
    }
    start(
        id, {.pool = of, .node = node, .turn = turn, .space = space},
        {.sql = question->sql(),
         .take_row = [question](auto body) { return question->add_row(body); }},
        [this, id, question](catalog_lookup::failure outcome) { on_told(id, *question, outcome); });
    return true;
}

void catalog_service::ask_sometimes(const asker& who, const routing::query_facts_ptr& text)
{
    constexpr unsigned unasked_count_max = 4000;  // a question costs as much as some thousand saves
    constexpr std::uint64_t nobody = 0;
    if (++unasked_count_ < unasked_count_max) return;
    unasked_count_ = 0;
    (void)ask(who, text, nobody);
}

struct catalog_service::study_under_way {
    std::shared_ptr<pool> of;
    routing::catalog_namespace_ptr space;
    routing::catalog_name name;
    std::uint64_t generation;
    routing::function_study questions;
};

void catalog_service::study(const asker& who, const routing::query_facts_ptr& text)
{
    if (!who.may_connect || !who.settings.is_certain()) return;
    const auto& space = space_of(who);
    const auto name = cache_.begin_study(space, *text, home_.loop.now());
    if (!name) return;
    go_on(std::make_shared<study_under_way>(
        study_under_way{.of = who.pool,
                        .space = space,
                        .name = *name,
                        .generation = space->generation->load(std::memory_order_acquire),
                        .questions = routing::function_study{*name}}));
}

/// Asks the next question, or keeps the outcome. A study that fails is begun again by a later call.
void catalog_service::go_on(const std::shared_ptr<study_under_way>& study)
{
    auto question = study->questions.next();
    if (!question) {
        cache_.end_study(*study->space, study->name, study->generation, study->questions.result(),
                         home_.loop.now());
        return;
    }
    const int node = home_.view->primary;  // a standby may still have the source of before
    if (!home_.view->is_valid(node)) return;
    home_.idle.release_pool(*study->of);
    const auto turn = home_.links.take_look_up_turn(*study->of);
    if (turn == link_pool::look_up_turn::none) return;
    start(++last_other_, {.pool = study->of, .node = node, .turn = turn, .space = study->space},
          {.sql = *std::move(question),
           .take_row = [study](auto body) { return study->questions.add_row(body); }},
          [this, study](catalog_lookup::failure outcome) {
              if (!outcome) go_on(study);
          });
}

void catalog_service::start(std::uint64_t id, catalog_lookup::order what,
                            catalog_lookup::question asked,
                            std::function<void(catalog_lookup::failure)> told)
{
    auto made = std::make_unique<catalog_lookup>(
        home_, std::move(what), std::move(asked), std::move(told),
        [this, id] { home_.loop.defer([this, id] { look_ups_.erase(id); }); });
    auto& look_up = *made;
    look_ups_.emplace(id, std::move(made));
    look_up.start();
}

void catalog_service::open_spare(const std::shared_ptr<pool>& of, int node)
{
    const auto turn = home_.links.take_look_up_turn(*of);
    if (turn == link_pool::look_up_turn::none) return;
    start(++last_other_, {.pool = of, .node = node, .turn = turn, .space = nullptr}, {},
          [this, of](catalog_lookup::failure outcome) {
              if (outcome == routing::look_up_failure::not_admitted) home_.links.note_refused(*of);
          });
}

void catalog_service::ask_process(const std::shared_ptr<pool>& of, int node, std::uint32_t pid,
                                  std::function<void(std::optional<bool>)> told)
{
    const auto turn = home_.links.take_look_up_turn(*of);
    if (turn == link_pool::look_up_turn::none) return told(std::nullopt);
    const auto runs = std::make_shared<bool>(false);
    start(++last_other_,
          {.pool = of,
           .node = node,
           .turn = turn,
           .space = std::make_shared<routing::catalog_namespace>()},
          {.sql = fmt::format("SELECT pid FROM pg_catalog.pg_stat_activity WHERE pid "
                              "OPERATOR(pg_catalog.=) {}",
                              pid),
           .take_row = [runs](auto) { return *runs = true; }},
          [runs, told = std::move(told)](catalog_lookup::failure outcome) {
              told(outcome ? std::nullopt : std::optional{*runs});
          });
}

void catalog_service::on_view_changed()
{
    for (const auto& [id, look_up] : look_ups_) look_up->on_view_changed();
    // A new primary may lack DDL of the old one, and have some that a standby lacked when asked.
    const int primary = home_.view->primary;
    if (std::exchange(known_primary_, primary) != primary && primary >= 0) generations_.doubt_all();
    // Sessions that have waited for the primary go on now. Without facts, their reads would count
    // as unknown functions.
    const int open = open_primary(*home_.view);
    if (std::exchange(open_primary_, open) != open && open >= 0) cache_.resume_look_ups();
}

void catalog_service::on_told(std::uint64_t id, const routing::catalog_question& question,
                              catalog_lookup::failure outcome)
{
    const auto now = home_.loop.now();
    const auto waiters =
        outcome ? cache_.failed(id, *outcome, now) : cache_.answered(id, question, now);
    for (const auto session : waiters) on_answered_(session);
}

}  // namespace pgtorii::core
