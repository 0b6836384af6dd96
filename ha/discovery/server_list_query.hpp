#pragma once

#include "ha/client/server_talk.hpp"
#include "ha/discovery/discovery_answer.hpp"

#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace pgtorii::ha {

/// Runs backend_discovery_query, and reads its columns host, name, port and lag by their names.
class server_list_query final : public server_talk {
public:
    explicit server_list_query(check_login login) : server_talk(std::move(login)) {}

    /// `default_port` applies to rows without a port.
    void ask(std::string_view sql, int default_port);
    /// Returns the last result set, or the reason why it is invalid. Server errors are in
    /// refusal().
    const discovery_answer& answer() const { return answer_; }

private:
    void on_answer_message(char type, std::span<const std::byte> body) override;
    error_code on_row(std::span<const std::byte> body) override;
    void on_refusal() override { answer_.servers.clear(); }
    void on_description(std::span<const std::byte> body);

    int default_port_ = 0;
    std::vector<std::string> columns_;
    discovery_answer answer_;
};

}  // namespace pgtorii::ha
