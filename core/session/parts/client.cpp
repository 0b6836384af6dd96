#include "core/session/parts/client.hpp"

#include "core/session/worker/cluster_context.hpp"
#include "core/session/worker/worker_context.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <utility>

namespace pgtorii::core {

client::client(worker_context& context, std::uint64_t number, runtime::descriptor accepted,
               std::string host, int port)
    : worker(context),
      events(context.loop.ready()),

      input(context.loop),
      id(number),
      peer_host(std::move(host)),
      peer_port(port),
      settings(context.settings),
      timeout_(events, event_deadline)
{
    const auto failure =
        socket.open(worker.loop, std::move(accepted), events, event_client_in, event_client_out);
    if (failure) is_gone = true;
    session_count(activity_).add();
}

client::~client()
{
    session_count(activity_).take();
}

session_key client::identity() const
{
    return {.worker = worker.loop.index(), .session = id};
}

const rules_ptr& client::rules() const
{
    return changed ? changed->rules() : cluster().rules;
}

void client::join(std::shared_ptr<core::pool> new_pool, std::string_view startup_application_name)
{
    if (reported_ || startup_application_name != new_pool->application_name) {
        auto& own = own_values();
        own.startup_application_name = startup_application_name;
        own.application_name = own.startup_application_name;
    }
    pool = std::move(new_pool);
    drop_values_of_pool();
}

client::reported_values& client::own_values()
{
    if (!reported_) {
        const std::string name{pool_application_name()};
        reported_ = std::make_unique<reported_values>(name, name);
    }
    return *reported_;
}

void client::drop_values_of_pool()
{
    if (reported_ && reported_->startup_application_name == pool->application_name &&
        reported_->application_name == pool->application_name && reported_->others.is_empty())
        reported_.reset();
}

void client::set_application_name(std::string_view value)
{
    if (value == application_name()) return;
    own_values().application_name = value;
    drop_values_of_pool();
}

bool client::change_parameter(std::string_view name, std::string_view value,
                              std::string_view at_login)
{
    const bool is_new = own_values().others.change(name, value, at_login);
    note_parameter(name, value);
    return is_new;
}

void client::roll_back_parameters()
{
    if (!reported_ || is_over() || has_sent_fatal) return;
    protocol::message_buffer out;
    reported_->others.roll_back([&](std::string_view name, std::string_view value) {
        note_parameter(name, value);
        out.parameter_status(name, value);
    });
    send_between_messages(out.bytes());
}

void client::note_parameter(std::string_view name, std::string_view value)
{
    if (name == "is_superuser") {
        is_superuser = value == "on";
    } else if (name == "standard_conforming_strings") {
        text_rules.standard_conforming_strings = reported_text_rules.standard_conforming_strings =
            value == "on";
    } else if (name == "client_encoding") {
        constexpr std::array<std::string_view, 7> unsafe{
            "SJIS", "BIG5", "GBK", "GB18030", "UHC", "JOHAB", "SHIFT_JIS_2004"};
        text_rules.ascii_safe_encoding = reported_text_rules.ascii_safe_encoding =
            !std::ranges::contains(unsafe, value);
    } else if (name == "application_name") {
        set_application_name(value);
    }
}

void client::refresh_settings()
{
    const auto& configured = configured_settings();
    if (!changed) {
        if (settings != configured) settings = configured;
        return;
    }
    changed->refresh(configured);
    settings = changed->values();
}

void client::begin_statistics()
{
    auto& pool_statistics =
        worker.services.figures.of_pool(pool->name, user(), worker.loop.index());
    session_count(activity_).take();
    figures = &pool_statistics;
    session_count(activity_).add();
    query_owner = query_table::owner_of(login_user(), user(), pool->name);
}

void client::note_activity(session_activity activity)
{
    if (activity == activity_) return;
    session_count(std::exchange(activity_, activity)).take();
    session_count(activity).add();
    if (activity != session_activity::serving)
        state_since = worker.loop.now();  // see begin_request()
}

void client::note(std::uint32_t event_bits)
{
    if (event_bits & event_end) is_ending = true;
    if (event_bits & event_stop) is_stopped = true;
    if (event_bits & event_finish) is_finishing = true;
    if (event_bits & event_cancel) wants_cancel = true;

    if (event_bits & event_client_in && !is_gone) {
        // After a short read the socket stays readable only if the peer is known to have closed it.
        while (socket.is_readable() && input.has_room() && read(input.size() + 1)) {
        }
        if (!input.has_room() && socket.has_hung_up()) is_gone = true;
    }
}

std::optional<wait_result> client::find_interruption(interruption ends_at) const
{
    if (ends_at >= interruption::termination && is_ending) return wait_result::ended;
    if (ends_at < interruption::disconnection) return std::nullopt;
    if (is_gone) return wait_result::ended;
    if (ends_at == interruption::cancel && wants_cancel) return wait_result::canceled;
    return is_timed_out() && !is_idle_limit_ ? std::optional{wait_result::timed_out} : std::nullopt;
}

runtime::task<bool> client::sleep(clock::duration length, interruption ends_at)
{
    co_await wait_until([] { return false; }, {.ends_at = ends_at, .limit = length});
    co_return !find_interruption(ends_at);
}

runtime::task<bool> client::wait_for_event(std::uint32_t event, clock::duration limit)
{
    co_return co_await wait_until(
        [event](std::uint32_t event_bits) { return (event_bits & event) != 0; },
        {.ends_at = interruption::cancel,
         .limit = std::chrono::ceil<std::chrono::milliseconds>(limit)}) == wait_result::done;
}

void client::terminate()
{
    is_ending = true;
    events.raise(event_end);
}

bool client::read(std::size_t wanted)
{
    if (!socket.is_readable() || is_gone) return !is_gone;
    const auto room = input.prepare(wanted);
    const auto bytes_read = socket.read(room);
    if (bytes_read.has_error()) {
        is_gone = true;
        if (input.is_empty()) input.consume(0);
        return false;
    }
    input.commit(*bytes_read);
    if (figures) figures->received_bytes.add(*bytes_read);
    if (input.is_empty()) input.consume(0);
    return true;
}

bool client::read_more(std::size_t wanted)
{
    const auto before = input.size();
    return socket.is_readable() && read(wanted) && input.size() != before;
}

bool client::write_output()
{
    if (!socket.is_writable()) return true;
    const auto sent = socket.write(output.bytes());
    if (sent.has_error()) {
        is_gone = true;
        output.clear();
        return false;
    }
    output.consume(*sent);
    if (figures) figures->sent_bytes.add(*sent);
    return true;
}

void client::send(std::span<const std::byte> bytes)
{
    if (is_gone || bytes.empty()) return;
    if (!output.is_empty() || is_batching_) {
        output.append(bytes);
        return;
    }
    const auto sent = socket.is_writable() ? socket.write(bytes) : result<std::size_t>{0};
    if (sent.has_error()) {
        is_gone = true;
        return;
    }
    if (figures) figures->sent_bytes.add(*sent);
    output.append(bytes.subspan(*sent));
}

void client::send_replies()
{
    send(worker.replies.bytes());
    worker.replies.clear();
}

void client::add_error(const protocol::pg_error& error)
{
    note_error(error.sqlstate);
    worker.replies.error_response(error);
}

void client::send_error(const protocol::pg_error& error)
{
    add_error(error);
    send_replies();
}

void client::refuse(protocol::pg_error otherwise)
{
    if (is_over()) return;
    if (std::exchange(wants_cancel, false))
        otherwise = {.sqlstate = "57014", .message = "canceling statement due to user request"};
    refusal_ = std::make_unique<protocol::pg_error>(std::move(otherwise));
}

void client::send_fatal(const protocol::pg_error& error)
{
    if (has_sent_fatal) return;
    has_sent_fatal = true;
    auto fatal = error;
    fatal.severity = "FATAL";
    send_error(fatal);
}

void client::refuse_message(protocol::frame_header header)
{
    const auto check_error = check_message(header);
    const bool has_bad_length = check_error && check_error != protocol::errc::unknown_message_type;
    const auto type = static_cast<int>(static_cast<unsigned char>(header.type));
    send_fatal({.sqlstate = "08P01",
                .message = has_bad_length ? std::string{"invalid message length"}
                                          : fmt::format("invalid frontend message type {}", type)});
}

void idle_time::start(bool is_open)
{
    since_ = client_.worker.loop.now();
    const auto limit = idle_limit_of(*client_.settings, is_open, client_.mode);
    if (limit.what == idle_limit::kind::none) return;
    client_.worker.loop.arm(client_.timeout_, limit.length);
    client_.is_idle_limit_ = true;
}

void idle_time::stop()
{
    since_ = {};
    client_.timeout_.disarm();
}

bool idle_time::report_limit(bool is_open)
{
    report_timeout(idle_limit_of(*client_.settings, is_open, client_.mode));
    return true;
}

void idle_time::evict()
{
    report_timeout({idle_limit::kind::recovery, client_.settings->client_idle_limit_in_recovery});
    client_.is_ending = true;
}

void idle_time::report_timeout(const idle_limit& passed)
{
    const auto error = idle_limit_error(passed);
    client_.log(config::message_level::log,
                {.message = error.message, .detail = error.detail, .sqlstate = error.sqlstate});
    // An error cannot be inserted into a partly forwarded message, such as a notification.
    if (!client_.is_mid_message) client_.send_fatal(error);
}

}  // namespace pgtorii::core
