#include "core/links/link_opener.hpp"

#include "core/runtime/log/log.hpp"
#include "core/runtime/net/keepalive.hpp"

#include <utility>

namespace pgtorii::core {

link_opener::link_opener(link_home& home, server_connection& link,
                         const server_dial::listener& dial_events, std::uint32_t secret_event,
                         std::string packet, std::string_view user, bool relays)
    : home_(home),
      link_(link),
      pool_(link.owning_pool()),
      dial_events_(dial_events),
      secret_event_(secret_event),
      packet_(std::move(packet)),
      user_(user),
      relays_challenges_(relays),
      secrets_(credential::for_servers(link.owning_pool()->credential)),
      dial_(std::in_place, link.transport, dial_events, home.place_for(link))
{
    const auto id = static_cast<std::size_t>(link.node());
    if (id >= home.view->nodes.size()) return;
    link.node_generation = home.view->nodes[id].generation_max;
    identity_ = ha::identity_check{home.view->nodes[id]};
    if (secrets_.current == credential::of_command()) use_password_command(home.view->nodes[id]);
}

link_opener::~link_opener()
{
    // Only the owner knows about a timeout. A client that leaves sooner says nothing about the
    // host.
    constexpr std::chrono::seconds timeout_min{1};
    if (!is_over_ && !is_connected() && home_.loop.now() - began_ >= timeout_min)
        home_.note_host(*pool_, dial_->host(), false);
}

link_opener::step link_opener::go_on()
{
    if (!std::exchange(has_begun_, true) && link_.owning_pool()->family) {
        if (link_.owning_pool()->edition != home_.edition)
            return fail("the definition of the database has changed");
        begin_attempts();
        // The pool's own password has been rejected before, so it comes second.
        if (const auto own = secrets_.current;
            link_.owning_pool()->login.is_retired() && use_newest_password())
            secrets_.previous = own;
    }
    for (;;) {
        if (is_closing_ && !close_for_next_attempt()) return step::waits;
        const auto reached = advance_attempt();
        if (reached != step::over) return reached;
        if (!attempts_ || !must_log_in_again()) break;
        is_closing_ = true;
    }
    is_over_ = true;
    home_.note_host(*pool_, dial_->host(), outcome_.what != opening::outcome::unreachable);
    if (outcome_.rejects_user() && link_.node() == home_.view->primary)
        home_.links.retire(*link_.owning_pool());
    note_password();
    if (outcome_.what != opening::outcome::ready) return step::over;
    update_pool_after_login();
    if (attempts_) note_settings();
    return step::over;
}

link_opener::step link_opener::advance_attempt()
{
    if (command_) return advance_with_command();
    auto reached = login_ ? advance_login() : advance_connect();
    while (reached == step::over &&
           (retry_with_previous_password() || retry_with_newest_password()))
        reached = advance_connect();
    return reached;
}

link_opener::step link_opener::fail(std::string why)
{
    outcome_ = {};
    outcome_.error.message = std::move(why);
    return step::over;
}

void link_opener::note_growth(bool is_possible)
{
    link_pool::note_growth(*link_.owning_pool(), is_possible);
    outcome_.has_stopped_growth = !is_possible;
}

void link_opener::update_pool_after_login()
{
    if (!home_.links.note_login(link_, link_.node() == home_.view->primary)) return;
    const auto& of = *link_.owning_pool();
    runtime::log::write(
        config::message_level::log,
        {.process_kind = "CHILD", .user = of.user, .database = of.database},
        {.message = fmt::format("database \"{}\" has a login event trigger", of.database),
         .detail = fmt::format("Each session of user \"{}\" keeps its own server connections and "
                               "does not use the query cache.",
                               of.user)});
}

link_opener::step link_opener::advance_connect()
{
    const auto reached = dial_->go_on();
    if (reached == server_dial::state::waiting) return step::waits;
    if (reached == server_dial::state::failed) return fail(dial_->failure().message());
    link_.address = dial_->address();
    if (home_.settings->definition) link_.host = dial_->host();
    link_.connected_at = home_.loop.now();
    link_.plan_age.note_no_plans(link_.connected_at, false);
    runtime::set_keepalive_times(link_.transport.fd(), *home_.settings);
    login_.emplace(link_, user_, relays_challenges_);
    login_->verify(identity_);
    // WAL positions are sampled only from the standbys of the managed cluster.
    const auto& settings = *home_.settings;
    if (link_.node() != home_.view->primary && !settings.definition &&
        settings.backend_clustering_mode == config::clustering_mode::streaming_replication)
        login_->identify_server();
    login_->use(secrets_.current);
    if (attempts_) login_->ask_defaults(*attempts_);
    link_.send(std::as_bytes(std::span{attempts_ ? attempts_->packet() : packet_}));
    return advance_login();
}

link_opener::step link_opener::advance_login()
{
    using login_step = link_login::step;
    constexpr auto lost = "the server closed the connection unexpectedly";
    for (;;) {
        if (!link_.flush()) return fail(lost);
        auto next = login_step::need_more;
        if (!scram_keys_) {
            next = login_->next();
        } else if (scram_keys_->is_there()) {
            next = login_->on_keys(scram_keys_->take());
            scram_keys_.reset();
        } else {
            return step::waits;
        }
        switch (next) {
        case login_step::need_more: {
            const auto scratch = home_.loop.scratch();
            const auto got = link_.transport.read(scratch);
            if (got.has_error()) return fail(lost);
            if (*got == 0) return step::waits;
            login_->feed(scratch.first(*got));
            break;
        }
        case login_step::derive:
            scram_keys_.emplace(home_.loop, dial_events_.events, secret_event_);
            home_.derive_keys(secrets_.current, login_->wanted(), *scram_keys_);
            break;
        case login_step::answer: link_.send(login_->answer()); break;
        case login_step::ask: return step::prompt_client;
        case login_step::tell: return step::notify_client;
        case login_step::ready:
        case login_step::failed: outcome_ = login_->outcome(); return step::over;
        }
    }
}

}  // namespace pgtorii::core
