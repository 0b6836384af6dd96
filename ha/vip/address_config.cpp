#include "ha/vip/address_config.hpp"

#include "ha/view/number_text.hpp"
#include "ha/view/shell_word.hpp"

#include <algorithm>
#include <array>
#include <cstddef>
#include <span>
#include <vector>

namespace pgtorii::ha {
namespace {

constexpr std::string_view address_mark = "$_IP_$";
constexpr std::string_view lifetime_mark = "$_LFT_$";
constexpr std::size_t label_bytes_max = 15;  // the kernel's IFNAMSIZ, without the zero

std::vector<std::string_view> words_of(std::string_view text)
{
    constexpr std::string_view blanks = " \t\r\n";
    std::vector<std::string_view> words;
    for (;;) {
        const auto begin = text.find_first_not_of(blanks);
        if (begin == std::string_view::npos) return words;
        text.remove_prefix(begin);
        const auto end = std::min(text.find_first_of(blanks), text.size());
        words.push_back(text.substr(0, end));
        text.remove_prefix(end);
    }
}

std::string replaced(std::string_view text, std::string_view mark, std::string_view value)
{
    std::string whole;
    for (;;) {
        const auto at = text.find(mark);
        whole += text.substr(0, at);
        if (at == std::string_view::npos) return whole;
        whole += value;
        text.remove_prefix(at + mark.size());
    }
}

std::string_view name_of_program(std::string_view path)
{
    return path.substr(path.rfind('/') + 1);  // npos + 1 is 0
}

bool is_one_of(std::string_view word, std::initializer_list<std::string_view> words)
{
    return std::ranges::contains(words, word);
}

/// Strips a leading sudo and its harmless options.
std::span<const std::string_view> without_sudo(std::span<const std::string_view> words)
{
    if (words.empty() || name_of_program(words.front()) != "sudo") return words;
    words = words.subspan(1);
    while (!words.empty() && is_one_of(words.front(), {"-n", "--non-interactive", "-E", "-H"}))
        words = words.subspan(1);
    return words;
}

/// Returns the arguments after `ip addr add` or `ip addr del`, or nullopt for any other command.
std::optional<std::span<const std::string_view>>
operands_of(std::span<const std::string_view> words)
{
    words = without_sudo(words);
    if (words.empty() || name_of_program(words.front()) != "ip") return std::nullopt;
    words = words.subspan(1);
    if (!words.empty() && is_one_of(words.front(), {"-4", "-6"})) words = words.subspan(1);
    if (words.size() < 3 || !is_one_of(words[0], {"a", "addr", "address"})) return std::nullopt;
    if (!is_one_of(words[1], {"a", "add", "replace", "d", "del", "delete"})) return std::nullopt;
    return words.subspan(2);
}

/// Returns the prefix length in "$_IP_$/24". The address may also be written literally.
std::optional<int> prefix_from(std::string_view word, const config::ip_address& address)
{
    const auto slash = word.find('/');
    const auto host = word.substr(0, slash);
    if (host != address_mark && config::ip_address::parse(host) != address) return std::nullopt;
    const int bits_max = address.is_ipv4() ? 32 : 128;
    if (slash == std::string_view::npos) return bits_max;
    const auto bits = number_from<int>(word.substr(slash + 1), 10);
    return bits && *bits >= 0 && *bits <= bits_max ? bits : std::nullopt;
}

/// Quotes a command so that it runs as in Pgpool-II: split at white space, without shell expansion.
std::string shell_text(std::string_view command, std::string_view directory,
                       std::string_view address)
{
    const auto words = words_of(command);
    if (words.empty()) return {};
    std::string line = "exec";
    for (std::size_t i = 0; i < words.size(); ++i) {
        auto word = replaced(words[i], address_mark, address);
        if (i == 0 && !word.starts_with('/') && !directory.empty())
            word = std::string{directory} + "/" + word;
        line += " " + shell_word(word);
    }
    return line;
}

}  // namespace

bool address_config::has_lifetime() const
{
    return up_command.contains(lifetime_mark);
}

std::optional<interface_binding> binding_from(std::string_view command,
                                              const config::ip_address& address)
{
    const auto words = words_of(command);
    const auto operands = operands_of(words);
    if (!operands) return std::nullopt;
    interface_binding binding;
    const auto prefix = prefix_from(operands->front(), address);
    if (!prefix) return std::nullopt;
    binding.prefix_bits = *prefix;
    for (auto left = operands->subspan(1); !left.empty(); left = left.subspan(2)) {
        if (left.size() == 1) return std::nullopt;
        const auto name = left[0];
        const auto value = left[1];
        if (name == "dev")
            binding.device = value;
        else if (name == "label")
            binding.label = value;
        else if (is_one_of(name, {"brd", "broadcast"}) && value == "+")
            binding.has_broadcast = true;
        else if (!(name == "scope" && value == "global") &&
                 !(is_one_of(name, {"valid_lft", "preferred_lft"}) && value == lifetime_mark))
            return std::nullopt;
    }
    constexpr std::string_view forbidden_characters = "'\"\\$`;&|<>()/";
    for (const auto* const name : {&binding.device, &binding.label}) {
        if (name->size() > label_bytes_max ||
            name->find_first_of(forbidden_characters) != std::string::npos)
            return std::nullopt;
    }
    return binding.device.empty() ? std::nullopt : std::optional{binding};
}

std::string with_lifetime(std::string_view command, std::chrono::seconds lifetime)
{
    return replaced(command, lifetime_mark, std::to_string(lifetime.count()));
}

address_config address_config_of(const config::settings& settings)
{
    const auto& ip = settings.delegate_ip;
    address_config found{.text = ip,
                         .clears_cache = settings.memory_cache_enabled &&
                                         settings.clear_memqcache_on_escalation,
                         .escalation_command = settings.wd_escalation_command,
                         .de_escalation_command = settings.wd_de_escalation_command};
    if (ip.empty()) return found;
    found.address = config::ip_address::parse(ip);
    found.up_command = shell_text(settings.if_up_cmd, settings.if_cmd_path, ip);
    found.down_command = shell_text(settings.if_down_cmd, settings.if_cmd_path, ip);
    found.announce_command = shell_text(settings.arping_cmd, settings.arping_path, ip);
    found.test_command = shell_text("ping -q -c1 $_IP_$", settings.ping_path, ip);
    const auto announcing = words_of(settings.arping_cmd);
    const auto arping = without_sudo(announcing);
    found.is_arping = !arping.empty() && name_of_program(arping.front()) == "arping";
    if (!found.address) return found;
    found.binding = binding_from(settings.if_up_cmd, *found.address);
    // A custom if_down_cmd may do more than remove the address, so the commands must be run.
    const auto down_binding = binding_from(settings.if_down_cmd, *found.address);
    if (!found.down_command.empty() &&
        (!down_binding || !found.binding || down_binding->device != found.binding->device))
        found.binding.reset();
    return found;
}

}  // namespace pgtorii::ha
