#pragma once

#include "test/unit/core/session/script.hpp"
#include "test/unit/core/session/script_judge.hpp"
#include "test/unit/core/session/session_fixture.hpp"

#include <fmt/format.h>

#include <cstdint>
#include <string>
#include <utility>

namespace pgtorii::core::model {

/// The client of one session. It sends rounds, and gives the replies to its judge.
class script_client {
public:
    script_client(std::uint64_t id, framing form, const database& actual, row_set known_rows)
        : id_(id),
          encoder_(form),
          judge_(actual, std::move(known_rows))
    {
    }

    /// Sends the startup message, and returns the proxy's end of the connection.
    runtime::descriptor connect()
    {
        auto accepted = socket_.connect();
        const auto packet = protocol::startup_packet("u", "d", {});
        send_setup(protocol::message_buffer{}.raw(std::as_bytes(std::span{packet})));
        return accepted;
    }
    void prepare(const script& played) { send_setup(encoder_.prepare(played)); }
    void send(const round& requests)
    {
        protocol::message_buffer out;
        for (const auto& each : requests) {
            const bool suspends = encoder_.encode(each, out);
            judge_.sent(each, encoder_.ends_with_query(), suspends);
            note(fmt::format("\n{}", each));
        }
        socket_.send(out);
    }
    /// After an error in an extended message, a server skips the Query and waits for a Sync.
    bool may_need_sync() const { return encoder_.omits_sync() && judge_.has_failed(); }
    void sync() { socket_.send(protocol::message_buffer{}.sync()); }
    void hang_up()
    {
        socket_.hang_up();
        is_connected_ = false;
    }

    void read_replies()
    {
        while (is_connected_) {
            const auto message = socket_.receive({});
            if (message.empty()) break;
            const char type = message.front();
            const auto body = message.substr(protocol::frame_header::size);
            const auto detail = type == 'C'   ? text_between(body, "", '\0')
                                : type == 'S' ? text_between(body, {"\0", 1}, '\0')
                                              : peer::detail_of(message);
            if (type == 'E' && body.contains("FATAL")) {
                is_connected_ = false;
                judge_.forget_error();
            }
            if (!detail.empty())
                note(fmt::format("{}({}){}", type, detail, is_connected_ ? "" : " FATAL"));
            if (is_setting_up_ && type != 'E')
                is_setting_up_ = type != 'Z';
            else if (type != 'S' || body.starts_with("TimeZone"))
                judge_.received(type, detail);
        }
    }

    std::uint64_t id() const { return id_; }
    bool is_connected() const { return is_connected_; }
    bool is_answered() const
    {
        return !is_connected_ || (!is_setting_up_ && !judge_.awaits_replies());
    }
    script_judge& judge() { return judge_; }
    void note(const std::string& event) { transcript_ += event + " "; }
    const std::string& transcript() const { return transcript_; }

private:
    void send_setup(const protocol::message_buffer& messages)
    {
        is_setting_up_ = !messages.is_empty();
        socket_.send(messages);
    }

    std::uint64_t id_;
    peer socket_;
    request_encoder encoder_;
    script_judge judge_;
    std::string transcript_;
    bool is_connected_ = true;
    bool is_setting_up_ = false;
};

}  // namespace pgtorii::core::model
