#include "ha/vip/address_config.hpp"

#include <catch2/catch.hpp>

#include <string>
#include <string_view>

using namespace pgtorii;
using namespace pgtorii::ha;
using namespace std::chrono_literals;

namespace {

std::optional<interface_binding> binding_in_command(std::string_view command,
                                                    std::string_view ip = "10.0.0.100")
{
    return binding_from(command, config::ip_address::parse(ip).value());
}

interface_binding expected_binding(std::string device, int prefix_bits, std::string label = {})
{
    return {.device = std::move(device), .prefix_bits = prefix_bits, .label = std::move(label)};
}

config::settings default_vip_settings()
{
    config::settings settings;
    settings.delegate_ip = "10.0.0.100";
    settings.if_cmd_path = "/sbin";
    settings.if_up_cmd = "/usr/bin/sudo /sbin/ip addr add $_IP_$/24 dev eth0 label eth0:0";
    settings.if_down_cmd = "/usr/bin/sudo /sbin/ip addr del $_IP_$/24 dev eth0";
    settings.arping_path = "/usr/sbin";
    settings.arping_cmd = "/usr/bin/sudo /usr/sbin/arping -U $_IP_$ -w 1 -I eth0";
    settings.ping_path = "/bin";
    return settings;
}

}  // namespace

TEST_CASE("The interface and the prefix length are parsed from the usual if_up_cmd")
{
    // The default, and forms that are found in public configurations.
    CHECK(binding_in_command("/usr/bin/sudo /sbin/ip addr add $_IP_$/24 dev eth0 label eth0:0") ==
          expected_binding("eth0", 24, "eth0:0"));
    CHECK(binding_in_command("ip addr add $_IP_$/24 dev eth4 label eth4:0") ==
          expected_binding("eth4", 24, "eth4:0"));
    CHECK(
        binding_in_command("/usr/bin/sudo /sbin/ip addr add $_IP_$/23 dev ens160 label ens160:0") ==
        expected_binding("ens160", 23, "ens160:0"));
    CHECK(
        binding_in_command("/usr/bin/sudo /sbin/ip addr add $_IP_$/24 dev pbond0 label pbond0:1") ==
        expected_binding("pbond0", 24, "pbond0:1"));
    CHECK(binding_in_command("/usr/sbin/ip addr add 10.0.0.100/24 dev eth0 label eth0:pgpool") ==
          expected_binding("eth0", 24, "eth0:pgpool"));
    CHECK(binding_in_command("sudo -n ip a add $_IP_$/26 dev bond0.120") ==
          expected_binding("bond0.120", 26));
    CHECK(binding_in_command("  ip  address\treplace $_IP_$ dev br-lan ") ==
          expected_binding("br-lan", 32));
    CHECK(binding_in_command("ip -6 addr add $_IP_$/64 dev eth0", "fd00::1") ==
          expected_binding("eth0", 64));
    CHECK(binding_in_command("ip addr add $_IP_$ dev eth0", "fd00::1") ==
          expected_binding("eth0", 128));
    CHECK(binding_in_command(
              "ip addr replace $_IP_$/24 dev eth0 valid_lft $_LFT_$ preferred_lft $_LFT_$") ==
          expected_binding("eth0", 24));
    auto with_broadcast = expected_binding("eth0", 24);
    with_broadcast.has_broadcast = true;
    CHECK(binding_in_command("ip addr add $_IP_$/24 brd + dev eth0 scope global") ==
          with_broadcast);
}

TEST_CASE("An unrecognized if_up_cmd is left to be run as a command")
{
    for (const auto* const command : {
             "",
             "ip",
             "ip addr",
             "ip addr add",
             "ip addr add $_IP_$/24",
             "ip addr add $_IP_$/24 dev",
             "ip addr add $_IP_$/33 dev eth0",
             "ip addr add $_IP_$/ dev eth0",
             "ip addr add $_IP_$/255.255.255.0 dev eth0",
             "ip addr add 10.0.0.101/24 dev eth0",
             "ip addr add $_IP_$/24 dev \"eth0\"",
             "ip addr add $_IP_$/24 dev a-name-that-is-too-long",
             "ip addr add $_IP_$/24 dev eth0 && logger up",
             "ip addr add $_IP_$/24 dev eth0 metric 5",
             "ip addr show $_IP_$/24 dev eth0",
             "ip -n blue addr add $_IP_$/24 dev eth0",
             "ip route add $_IP_$/32 dev eth0",
             "sudo",
             "sudo -u root ip addr add $_IP_$/24 dev eth0",
             "ifconfig eth0:0 inet $_IP_$ netmask 255.255.255.0",
             "/etc/pgpool-II/aws_eip_if_cmd.sh $_IP_$ UP",
         }) {
        INFO(command);
        CHECK_FALSE(binding_in_command(command));
    }
}

TEST_CASE("Pgpool-II's virtual IP parameters work unchanged")
{
    const auto found = address_config_of(default_vip_settings());
    CHECK(found.binding == expected_binding("eth0", 24, "eth0:0"));
    CHECK(found.is_arping);
    CHECK_FALSE(found.has_lifetime());
    CHECK(found.up_command ==
          "exec /usr/bin/sudo /sbin/ip addr add 10.0.0.100/24 dev eth0 label eth0:0");
    CHECK(found.down_command == "exec /usr/bin/sudo /sbin/ip addr del 10.0.0.100/24 dev eth0");
    CHECK(found.announce_command ==
          "exec /usr/bin/sudo /usr/sbin/arping -U 10.0.0.100 -w 1 -I eth0");
    CHECK(found.test_command == "exec /bin/ping -q -c1 10.0.0.100");
}

TEST_CASE("Virtual IP commands get their directory prefix, and their arguments are quoted")
{
    auto settings = default_vip_settings();
    settings.if_up_cmd = "move_ip.sh $_IP_$ $HOME 'a b' $_LFT_$";
    settings.arping_cmd = "true";
    const auto found = address_config_of(settings);
    CHECK_FALSE(found.binding);
    CHECK_FALSE(found.is_arping);
    CHECK(found.has_lifetime());
    CHECK(found.announce_command == "exec /usr/sbin/true");
    CHECK(with_lifetime(found.up_command, 4s) ==
          "exec /sbin/move_ip.sh 10.0.0.100 '$HOME' ''\\''a' 'b'\\''' '4'");
}

TEST_CASE("With a custom if_down_cmd, both it and if_up_cmd are run as commands")
{
    auto settings = default_vip_settings();
    settings.if_down_cmd = "/opt/release.sh $_IP_$";
    CHECK_FALSE(address_config_of(settings).binding);
    settings.if_down_cmd = "ip addr del $_IP_$/24 dev eth1";
    CHECK_FALSE(address_config_of(settings).binding);
    settings.if_down_cmd = "ip addr del $_IP_$ dev eth0";
    CHECK(address_config_of(settings).binding);
}

TEST_CASE("Without delegate_ip there is no virtual IP, and the escalation commands remain")
{
    auto settings = default_vip_settings();
    settings.delegate_ip.clear();
    settings.wd_escalation_command = "/opt/lead.sh";
    const auto found = address_config_of(settings);
    CHECK_FALSE(found.address);
    CHECK_FALSE(found.binding);
    CHECK(found.up_command.empty());
    CHECK(found.escalation_command == "/opt/lead.sh");
    CHECK_FALSE(found.clears_cache);
    settings.clear_memqcache_on_escalation = true;
    CHECK_FALSE(address_config_of(settings).clears_cache);
    settings.memory_cache_enabled = true;
    CHECK(address_config_of(settings).clears_cache);
}
