#include "core/login/user_directory.hpp"

#include "core/runtime/log.hpp"

#include <boost/asio/post.hpp>
#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace pgtorii::core {

namespace {

using runtime::awaitable;
using runtime::tuple_token;

void log_look_up(config::message_level level, std::string_view message,
                 std::string_view detail = {})
{
    runtime::log::write(level, {}, {.message = message, .detail = detail});
}

}  // namespace

struct user_directory::channel {
    channel(runtime::executor home, ha::check_login login, int server)
        : node(server),
          connection(std::make_shared<runtime::control_connection>(home)),
          talk(std::move(login))
    {
    }

    const int node;
    std::shared_ptr<runtime::control_connection> connection;
    user_talk talk;
};

user_directory::user_directory(boost::asio::io_context& control, const settings_ptr& settings,
                               retirement retire)
    : control_(control),
      settings_(settings),
      retire_(std::move(retire)),
      wake_(control.get_executor()),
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
    settings_ = settings;
    names_roles_ = names_roles;
    for (auto& [user, known] : known_) known.asked_at = clock::time_point::min();
    close_channel();
}

void user_directory::on_view(const ha::cluster_view_ptr& view)
{
    const auto before = std::exchange(view_, view);
    if (!channel_) return;
    const auto generation = before->nodes[static_cast<std::size_t>(channel_->node)].generation;
    // A server that hangs says nothing: whoever waits for it asks another one.
    if (!view->is_current(channel_->node, generation)) close_channel();
}

void user_directory::ask(std::string user, listener told, std::function<bool()> is_wanted)
{
    boost::asio::post(control_, [this, user = std::move(user),
                                 who = asker{std::move(told), std::move(is_wanted)}]() mutable {
        take_question(std::move(user), std::move(who));
    });
}

void user_directory::doubt(std::string user)
{
    boost::asio::post(control_, [this, user = std::move(user)] {
        const auto found = known_.find(user);
        if (found != known_.end() && clock::now() >= found->second.asked_at + doubt_pause)
            found->second.asked_at = clock::time_point::min();
    });
}

void user_directory::take_question(std::string user, asker who)
{
    const auto found = known_.find(user);
    if (found != known_.end() &&
        clock::now() < found->second.asked_at + settings_->auth_cache_expire) {
        return who.told(found->second.facts);
    }
    auto& waiting = waiting_[user];
    waiting.push_back(std::move(who));
    if (waiting.size() > 1) return;
    questions_.push_back(std::move(user));
    wake_.cancel();
}

void user_directory::stop()
{
    tasks_.stop();
    close_channel();
}

awaitable<> user_directory::serve()
{
    while (!tasks_.is_stopped()) {
        if (questions_.empty()) {
            wake_.expires_after(idle_limit);
            const auto woken = co_await wake_.async_wait(tuple_token);
            if (!std::get<0>(woken)) close_channel();
            continue;
        }
        const auto user = std::move(questions_.front());
        questions_.pop_front();
        // Strangers may come and go faster than a server answers.
        if (std::ranges::none_of(waiting_[user],
                                 [](const asker& who) { return who.is_wanted(); })) {
            waiting_.erase(user);
            continue;
        }
        const auto facts = co_await look_up(user);
        const auto askers = std::move(waiting_[user]);
        waiting_.erase(user);
        for (const auto& who : askers) who.told(facts);
    }
}

/// Again on a new connection when one is lost meanwhile, perhaps with its server.
awaitable<user_facts_ptr> user_directory::look_up(const std::string& user)
{
    constexpr int try_count_max = 3;
    std::shared_ptr<user_facts> facts;
    for (int tries = 0; !facts && tries < try_count_max; ++tries) {
        if (!channel_ && !co_await open_channel()) break;
        facts = co_await ask_server(user);
    }
    if (facts && facts->is_whole) remember(user, facts);
    co_return facts;
}

awaitable<std::shared_ptr<user_facts>> user_directory::ask_server(const std::string& user)
{
    const auto with = channel_;
    auto& talk = with->talk;
    auto facts = std::make_shared<user_facts>();
    if (!settings_->auth_query.empty()) {
        talk.ask_secret(settings_->auth_query, user);
        if (!co_await converse(with)) co_return nullptr;
        if (talk.is_refused()) {
            facts->is_whole = false;
            log_look_up(config::message_level::warning, "auth_query failed on the server",
                        "Users that are not in pool_passwd are rejected.");
        } else if (talk.secret()) {
            facts->credential = credential::of_stored(talk.secret()->view());
        }
    }
    if (!names_roles_) co_return facts;
    talk.ask_roles(user);
    if (!co_await converse(with)) co_return nullptr;
    facts->knows_roles = !talk.is_refused();
    facts->is_whole = facts->is_whole && facts->knows_roles;
    facts->roles = talk.roles();
    co_return facts;
}

/// The servers that may know the users, in the order in which they are tried: the primary first.
std::vector<int> user_directory::servers_to_ask() const
{
    std::vector<int> found;
    if (!view_) return found;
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
        if (tasks_.is_stopped()) break;
    }
    co_return false;
}

awaitable<bool> user_directory::open_channel_to(int node)
{
    const auto view = view_;  // which may change meanwhile
    const auto& there = view->nodes[static_cast<std::size_t>(node)];
    const auto made =
        std::make_shared<channel>(control_.get_executor(), login_of_directory(*settings_), node);
    channel_ = made;
    const auto failure =
        co_await ha::connect(*made->connection, there.addresses, there.hostname, tls_,
                             there.connect_timeout, clock::now() + answer_limit);
    if (!failure) {
        const bool is_open = co_await converse(made);
        // A reload, or a new view, may have ended it meanwhile.
        if (channel_ != made) co_return false;
        co_return is_open;
    }
    log_look_up(config::message_level::warning, "could not connect to server for user lookup",
                fmt::format("Server {}: {}", node, failure.message()));
    if (channel_ == made) close_channel();
    co_return false;
}

/// False: the connection is gone.
awaitable<bool> user_directory::converse(channel_ptr with)
{
    with->connection->limit_to(clock::now() + answer_limit);
    auto failure = co_await ha::converse(*with->connection, with->talk);
    with->connection->limit_to(clock::time_point::max());
    if (!failure) failure = with->talk.failure();
    if (!failure) co_return true;
    const auto& refusal = with->talk.refusal();
    log_look_up(
        config::message_level::warning, "could not look up user",
        fmt::format("Server {}: {}", with->node, refusal.empty() ? failure.message() : refusal));
    if (with == channel_) close_channel();
    co_return false;
}

void user_directory::close_channel()
{
    if (channel_) ha::disconnect(*channel_->connection);
    channel_.reset();
}

/// What has been derived for a secret stays as long as the secret does.
void user_directory::remember(const std::string& user, const std::shared_ptr<user_facts>& facts)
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
        retire_(*old->credential, user);
    }
}

}  // namespace pgtorii::core
