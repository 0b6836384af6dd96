#include "admin/init/init_added_host.hpp"

#include "admin/init/init_conf.hpp"
#include "admin/init/init_scripts.hpp"
#include "admin/init/init_site.hpp"
#include "config/load/config_file.hpp"
#include "config/pgbouncer/main_file.hpp"
#include "config/text/secret_file.hpp"
#include "config/text/text.hpp"
#include "core/options/command_line.hpp"
#include "ha/view/shell_word.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <grp.h>
#include <ostream>
#include <pwd.h>
#include <set>
#include <sys/stat.h>

namespace pgtorii::admin::init {
namespace {

namespace fs = std::filesystem;

std::string operand_after(std::string_view text, std::string_view label)
{
    const auto at = text.find(label);
    if (at == text.npos) return {};
    text.remove_prefix(at + label.size());
    return std::string{text.substr(0, text.find_first_of(" \n"))};
}

/// Returns the options with which install(1) reproduces the file's mode, owner and group.
std::string mode_options_of(const fs::path& file)
{
    struct stat status{};
    const auto* const owner =
        ::stat(file.c_str(), &status) == 0 ? ::getpwuid(status.st_uid) : nullptr;
    const auto* const group = owner ? ::getgrgid(status.st_gid) : nullptr;
    if (!group)
        throw failure{fmt::format("could not find the owner and group of {}", file.string())};
    return fmt::format("-m {:o} -o {} -g {}", status.st_mode & 0777, ha::shell_word(owner->pw_name),
                       ha::shell_word(group->gr_name));
}

class added_host {
public:
    added_host(const std::string& name, const config::settings& settings) : what_{.host = name}
    {
        for (std::size_t id = 0; id < settings.watchdog_nodes.size(); ++id) {
            const auto& node = settings.watchdog_nodes[id];
            if (node.configured && is_same_host(name, node.hostname)) watchdog_id_ = id;
        }
        const auto nodes = ha::cluster_config_of(settings).nodes;
        what_.runs_pgtorii = watchdog_id_.has_value();
        what_.copies_data = std::ranges::any_of(nodes, [&](const ha::node_config& each) {
            return each.is_configured && is_same_host(name, each.hostname);
        });
        if (what_.runs_pgtorii && !settings.delegate_ip.empty()) {
            const auto interface = operand_after(settings.if_up_cmd, " dev ");
            if (is_plain_name(interface)) what_.interface = interface;
        }
        if (what_.runs_pgtorii || what_.copies_data) return;
        throw failure{
            fmt::format("pgpool.conf does not list {0}: add these lines on every pgtorii "
                        "host, and run pgtorii reload there\n"
                        "    backend_hostname{1} = '{0}'\n    backend_port{1} = {2}\n"
                        "    backend_weight{1} = 1\n    backend_application_name{1} = '{0}'",
                        name, nodes.size(), nodes.empty() ? 5432 : nodes.back().port)};
    }

    std::vector<new_file> make_files(std::ostream& terminal) &&
    {
        const fs::directory_iterator entries{fs::path{core::own_directory}};
        for (const auto& each : std::set<fs::path>(begin(entries), end(entries))) {
            const auto name = each.filename().string();
            if (name.ends_with('~') || !is_needed(name)) continue;
            if (is_plain_name(name) && fs::is_regular_file(each))
                add_copy(each);
            else
                terminal << fmt::format("WARNING: {} is not copied\n",
                                        config::printable(each.string()));
        }
        if (what_.copies_data && what_.unit.empty())
            throw failure{
                fmt::format("{}/rejoin does not exist: run the command on a host that has "
                            "a database server",
                            core::own_directory)};
        if (watchdog_id_)
            files_.push_back({"pgpool_node_id", config::secret{fmt::format("{}\n", *watchdog_id_)},
                              file_access::world_readable});
        auto script = install_script(what_, files_);
        files_.push_back({"install", config::secret{script}, file_access::script});
        for (auto& each : files_) each.name.insert(0, what_.host + "/");
        return std::move(files_);
    }

private:
    bool is_needed(const std::string& name) const
    {
        if (name == copied_ca_name || name == copied_crl_name) return true;
        if (name.starts_with("rejoin")) return what_.copies_data;
        return what_.runs_pgtorii && name != "pgpool_node_id";
    }

    void add_copy(const fs::path& path)
    {
        constexpr std::size_t bytes_max = 64 << 20;
        const auto name = path.filename().string();
        const auto file = config::read_secret_file(path, bytes_max);
        if (file.failure != 0)
            throw failure{fmt::format("could not read {}: run the command as root", path.string())};
        files_.push_back({name, config::secret{file.bytes.view()}, file_access::owner});
        what_.modes[name] = mode_options_of(path);
        if (fs::is_symlink(path) && (name == copied_ca_name || name == copied_crl_name))
            what_.originals[name] = fs::read_symlink(path);
        if (name != "rejoin") return;
        what_.unit = debian_unit_of(operand_after(file.bytes.view(), "--pgdata="));
        if (what_.unit.empty()) what_.unit = "''";  // the argument of install must name it
    }

    host_installation what_;
    std::optional<std::size_t> watchdog_id_;
    std::vector<new_file> files_;
};

}  // namespace

void write_added_host(const request& opts, std::ostream& terminal)
{
    const auto path = fs::path{core::own_directory} / "pgpool.conf";
    const auto file = config::read_main_file(path);
    if (file.loaded.has_errors())
        throw failure{fmt::format(
            "could not load {}: run the command as root, on a host of the site", path.string())};
    created_files created{opts.directory};
    created.write(added_host{opts.added_host, file.loaded.values}.make_files(terminal));
    created.keep();
    terminal << fmt::format("The files are in {0}/{1}. They contain passwords. Install them with:\n"
                            "    scp -rp {0}/{1} root@{1}: && ssh root@{1} {1}/install\n",
                            config::printable(opts.directory.string()), opts.added_host);
}

}  // namespace pgtorii::admin::init
