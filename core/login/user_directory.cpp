#include "core/login/user_directory.hpp"

#include "core/login/user_queries.hpp"
#include "core/runtime/log/log.hpp"

#include <boost/asio/post.hpp>
#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace pgtorii::core {

namespace {

using runtime::awaitable;
using runtime::tuple_token;

void log_look_up(config::message_level level, std::string_view message, std::string_view detail,
                 std::string_view hint = {})
{
    runtime::log::write(level, {}, {.message = message, .detail = detail, .hint = hint});
}

constexpr std::string_view other_user_message =
    "auth_query has returned another user than the client has named";

void log_other_user()
{
    log_look_up(config::message_level::warning, other_user_message, "The client is rejected.",
                "Log in with the exact name of the role.");
}

/// Reads a defined name's result of auth_query as PgBouncer does, where the last row counts, and
/// may have a password in plain text.
void adopt_row(user_facts& facts, const ha::sql_row& row, std::string_view user,
               const config::database_definition& definition)
{
    const auto name = row[0].text;
    const auto password = row[1].text;
    // A function with OUT parameters returns a row of nulls for an unknown user.
    if (name.empty()) return;
    // PgBouncer would log in as the row's user. That user's password must not open another role.
    if (name != user && definition.user.empty()) return log_other_user();
    facts.is_listed = true;
    if (password.empty()) return;
    facts.credential = credential::of_stored(password);
    if (!facts.credential) facts.credential = credential::of_password(password);
}

/// Returns true if an error of auth_query only means that there is no such user: the name is
/// invalid in the server's encoding, or SELECT INTO STRICT has found no row.
bool means_unknown_user(const ha::sql_error& error)
{
    return error.sqlstate == "22021" || error.sqlstate == "P0002";
}

bool have_same_lookup(const config::settings& one, const config::settings& other)
{
    return one.auth_query == other.auth_query && one.auth_query_node == other.auth_query_node &&
           one.auth_user == other.auth_user && one.auth_dbname == other.auth_dbname;
}

}  // namespace

user_directory::user_directory(boost::asio::io_context& control, const settings_ptr& settings,
                               retirement retire)
    : control_(control),
      settings_(settings),
      retire_(std::move(retire)),
      wake_(control.get_executor()),
      stall_(control.get_executor()),
      tasks_(control.get_executor())
{
}

user_directory::~user_directory() = default;

void user_directory::start()
{
    tasks_.spawn([this] { return serve(); });
}

/// auth_user, or else whom the checks log in as.
ha::check_login login_of_directory(const config::settings& settings)
{
    if (settings.auth_user.empty()) return ha::cluster_config_of(settings).nodes.at(0).login;
    const auto& database = settings.auth_dbname;
    return {.user = settings.auth_user,
            .database = database.empty() ? std::string{"postgres"} : database,
            .password = ha::plain_password(settings.auth_password)};
}

void user_directory::reconfigure(const settings_ptr& settings, bool names_roles)
{
    is_channel_outdated_ = is_looking_up_ && have_same_lookup(*settings_, *settings);
    settings_ = settings;
    has_warned_of_name_ = false;
    names_roles_ = names_roles;
    for (auto& [user, known] : known_) known.asked_at = clock::time_point::min();
    if (!is_channel_outdated_) close_channel();
}

void user_directory::on_view(const ha::cluster_view_ptr& view)
{
    view_ = view;
    // A server that hangs says nothing: whoever waits for it asks another one.
    if (channel_ && !channel_->may_stay(*view)) close_channel();
}

void user_directory::leave(std::string_view database)
{
    if (channel_ && login().database == database) close_channel();
}

void user_directory::reconnect()
{
    is_channel_outdated_ = is_looking_up_;
    if (!is_looking_up_) close_channel();
}

void user_directory::forget()
{
    known_.clear();
    close_channel();
}

void user_directory::set_lingering(bool may_linger)
{
    may_linger_ = may_linger;
    if (!may_linger && !is_looking_up_) close_channel();
}

ha::check_login user_directory::login() const
{
    auto as = login_of_directory(*settings_);
    if (!database_.empty()) as.database = database_;
    as.allows_password_command = !settings_->definition;
    return as;
}

void user_directory::ask(std::string user, std::string database, bool wants_password, listener told,
                         std::function<bool()> is_wanted)
{
    boost::asio::post(control_,
                      [this, about = subject{std::move(user), std::move(database)}, wants_password,
                       who = asker{std::move(told), std::move(is_wanted)}]() mutable {
                          if (!settings_->definition || !settings_->auth_dbname.empty())
                              about.database.clear();
                          take_question(std::move(about), wants_password, std::move(who));
                      });
}

user_facts_ptr user_directory::cached(const subject& user) const
{
    const auto found = known_.find(user);
    const bool is_valid = found != known_.end() &&
                          clock::now() < found->second.asked_at + settings_->auth_cache_expire;
    return is_valid ? found->second.facts : nullptr;
}

void user_directory::take_question(subject user, bool wants_password, asker who)
{
    const auto known = cached(user);
    if (known && (!wants_password || is_stalled_)) return who.told(known);
    const auto [waiting, is_first] = waiting_.try_emplace(user);
    waiting->second.push_back(std::move(who));
    if (!is_first) return;
    questions_[known && known->credential ? 0 : 1].push_back(std::move(user));
    wake_.cancel();
}

void user_directory::answer_from_cache(const subject& user, std::vector<asker>& askers) const
{
    if (const auto known = cached(user)) {
        for (const auto& who : std::exchange(askers, {})) who.told(known);
    }
}

void user_directory::on_stall(const subject& user)
{
    is_stalled_ = true;
    answer_from_cache(user, served_);
    for (auto& [name, askers] : waiting_) answer_from_cache(name, askers);
}

void user_directory::stop()
{
    tasks_.stop();
    stall_.cancel();
    close_channel();
}

awaitable<> user_directory::serve()
{
    std::size_t turn = 0;
    while (!tasks_.is_stopped()) {
        if (!questions_[1 - turn].empty()) turn = 1 - turn;
        auto& queue = questions_[turn];
        if (queue.empty()) {
            if (!may_linger_) close_channel();
            wake_.expires_at(channel_ ? clock::now() + idle_limit : clock::time_point::max());
            const auto woken = co_await wake_.async_wait(tuple_token);
            if (!std::get<0>(woken)) close_channel();
            continue;
        }
        const auto user = std::move(queue.front());
        queue.pop_front();
        served_ = std::move(waiting_.extract(user).mapped());
        // Strangers may come and go faster than a server answers.
        std::erase_if(served_, [](const asker& who) { return !who.is_wanted(); });
        if (served_.empty()) continue;
        stall_.expires_after(stall_limit);
        stall_.async_wait([this, user](error_code canceled) {
            // The timer may have expired just as its lookup ended.
            if (!canceled && stall_.expiry() <= clock::now()) on_stall(user);
        });
        if (std::exchange(database_, user.database) != user.database) {
            close_channel();
            // Anybody can name a database that refuses connections. That must not make other
            // lookups fall back to the cache.
            reconnect_at_ = {};
        }
        is_looking_up_ = true;
        const auto facts = co_await look_up(user);
        is_looking_up_ = false;
        if (std::exchange(is_channel_outdated_, false)) close_channel();
        stall_.expires_at(clock::time_point::max());
        is_stalled_ = false;
        for (const auto& who : std::exchange(served_, {})) who.told(facts);
    }
}

/// Again on a new connection when one is lost meanwhile, perhaps with its server.
awaitable<user_facts_ptr> user_directory::look_up(const subject& user)
{
    constexpr int try_count_max = 3;
    const auto known = cached(user);
    const bool may_reconnect = clock::now() >= reconnect_at_;
    if (channel_ && may_reconnect) {
        const auto servers = servers_to_ask();
        if (!servers.empty() && servers.front() != channel_->node()) close_channel();
    }
    if (known && !channel_ && !may_reconnect) co_return known;
    is_login_rejected_ = false;
    std::shared_ptr<user_facts> facts;
    for (int tries = 0; !facts && tries < try_count_max; ++tries) {
        if (!channel_ && !co_await open_channel()) break;
        // A standby may have an older password than the cache.
        if (known && settings_->auth_query_node < 0 && channel_->node() != view_->primary) break;
        facts = co_await ask_server(user);
    }
    // The clients of a defined name wait for a server that is down, but this will not pass.
    if (!facts && is_login_rejected_ && settings_->definition) {
        facts = std::make_shared<user_facts>();
        facts->is_whole = facts->knows_roles = false;
        facts->has_query_failed = true;
    }
    // The error may be how the query of a defined name locks a user out.
    if (facts && facts->has_query_failed && settings_->definition) {
        known_.erase(user);
        co_return facts;
    }
    const bool is_answered = facts && facts->is_whole;
    if (known && !is_answered) co_return known;
    if (is_answered) remember(user, facts);
    co_return facts;
}

awaitable<std::shared_ptr<user_facts>> user_directory::ask_server(const subject& user)
{
    const auto with = channel_;
    auto& client = with->client();
    auto facts = std::make_shared<user_facts>();
    const auto server_error = [&] {
        return fmt::format("Server {}: {}", with->node(), client.refusal());
    };
    if (!settings_->auth_query.empty()) {
        client.execute({{.text = settings_->auth_query, .parameters = {user.user}}});
        if (!co_await converse(with)) co_return nullptr;
        const auto rows = client.reply().rows();
        if (client.error()) {
            facts->is_whole = means_unknown_user(*client.error());
            facts->has_query_failed = !facts->is_whole;
            log_look_up(config::message_level::warning, "auth_query failed on the server",
                        server_error(),
                        "Users that are not in pool_passwd are rejected. Run pgtorii check.");
        } else if (!rows.empty() && rows.front().size() > 2) {
            facts->is_whole = false;
            facts->has_query_failed = true;
            log_look_up(config::message_level::warning, "auth_query has returned too many columns",
                        "It must return two: the user name and the password.");
        } else if (const auto& definition = settings_->definition) {
            adopt_row(*facts, client.reply().last_row(), user.user, *definition);
        } else {
            const auto row =
                std::ranges::find_if(rows, [](const auto& each) { return !each[1].is_null; });
            if (row != rows.end() && accepts_name((*row)[0].text, user.user))
                facts->credential = credential::of_stored((*row)[1].text);
        }
    }
    if (!names_roles_) co_return facts;
    if (const auto known = cached(user);
        known && clock::now() < known->roles_read_at + roles_life) {
        facts->roles = known->roles;
        facts->roles_read_at = known->roles_read_at;
        co_return facts;
    }
    facts->roles_read_at = clock::now();
    ask_for_roles(client, user.user);
    if (!co_await converse(with)) co_return nullptr;
    facts->knows_roles = !client.error();
    if (client.error())
        log_look_up(config::message_level::warning, "could not look up user", server_error());
    facts->is_whole = facts->is_whole && facts->knows_roles;
    for (const auto& row : client.reply().rows()) facts->roles.emplace_back(row[0].text);
    co_return facts;
}

/// Returns true if the managed cluster may use the password that auth_query has returned with that
/// name. Existing queries may return anything in that column.
bool user_directory::accepts_name(std::string_view returned, std::string_view user)
{
    if (returned == user) return true;
    if (settings_->auth_query_exact_user) {
        log_other_user();
        return false;
    }
    if (!std::exchange(has_warned_of_name_, true)) {
        log_look_up(config::message_level::warning, other_user_message,
                    "The password is used. It may belong to another role than the client gets.",
                    "Make auth_query return the name in its first column, and set "
                    "auth_query_exact_user = on.");
    }
    return true;
}

/// The servers that may know the users, in the order in which they are tried: the primary first.
std::vector<int> user_directory::servers_to_ask() const
{
    std::vector<int> found;
    if (!view_ || (settings_->definition && settings_->auth_user.empty())) return found;
    const int chosen = settings_->auth_query_node;
    if (chosen >= 0) return {chosen};
    const bool has_others = settings_->backend_clustering_mode != config::clustering_mode::raw;
    for (const auto& node : view_->nodes) {
        // Right after a start no address is known yet.
        if (!node.is_valid() || node.is_closed || node.addresses.empty()) continue;
        if (node.id == view_->primary) {
            found.insert(found.begin(), node.id);
        } else if (has_others) {
            found.push_back(node.id);
        }
    }
    return found;
}

awaitable<bool> user_directory::open_channel()
{
    for (const int node : servers_to_ask()) {
        // It may have gone down while another one was tried.
        if (view_->is_valid(node) && co_await open_channel_to(node)) co_return true;
        reconnect_at_ = clock::now() + reconnect_pause;
        if (tasks_.is_stopped()) break;
    }
    co_return false;
}

awaitable<bool> user_directory::open_channel_to(int node)
{
    auto target = view_->at(node);
    if (target.hosts.empty()) co_return co_await open_channel_to(std::move(target));
    // Each host has its own name for TLS.
    for (auto& host : std::exchange(target.hosts, {})) {
        target.hostname = std::move(host.name);
        target.addresses = std::move(host.addresses);
        if (co_await open_channel_to(target)) co_return true;
        if (tasks_.is_stopped() || !view_->is_current(node, target.generation)) break;
    }
    co_return false;
}

awaitable<bool> user_directory::open_channel_to(ha::node_view node)
{
    const auto made =
        std::make_shared<lookup_connection>(control_.get_executor(), login(), std::move(node));
    channel_ = made;
    if (co_await made->connect(tls_)) {
        const bool is_open = co_await converse(made);
        is_login_rejected_ = made->is_rejected();
        // A reload, or a new view, may have ended it meanwhile.
        if (channel_ != made) co_return false;
        co_return is_open;
    }
    log_look_up(config::message_level::warning, "could not connect to server for user lookup",
                made->failure());
    if (channel_ == made) close_channel();
    co_return false;
}

/// False: the connection is gone.
awaitable<bool> user_directory::converse(channel_ptr with)
{
    if (co_await with->exchange()) co_return true;
    log_look_up(config::message_level::warning, "could not look up user", with->failure());
    if (with == channel_) close_channel();
    co_return false;
}

void user_directory::close_channel()
{
    if (channel_) channel_->close();
    channel_.reset();
}

/// What has been derived for a secret stays as long as the secret does.
void user_directory::remember(const subject& user, const std::shared_ptr<user_facts>& facts)
{
    if (known_.size() >= known_count_max) {
        // First those who don't exist: anybody can invent them.
        std::erase_if(known_, [](const auto& each) { return !each.second.facts->credential; });
        if (known_.size() >= known_count_max) known_.clear();
    }
    auto& known = known_[user];
    known.asked_at = clock::now();
    const auto old = std::exchange(known.facts, facts);
    if (!old || !old->credential) return;
    const bool is_same =
        facts->credential && facts->credential->fingerprint() == old->credential->fingerprint();
    if (is_same) {
        facts->credential = old->credential;
    } else {
        retire_(*old->credential, user.user);
    }
}

}  // namespace pgtorii::core
