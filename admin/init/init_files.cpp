#include "admin/init/init_files.hpp"

#include "admin/check/check_rejoin.hpp"
#include "admin/init/init_conf.hpp"
#include "admin/init/init_scripts.hpp"
#include "admin/init/init_sql.hpp"
#include "config/auth/password_cipher.hpp"
#include "config/text/secret_file.hpp"
#include "config/text/text.hpp"
#include "core/runtime/tls/self_signed.hpp"
#include "core/runtime/tls/tls_context.hpp"
#include "protocol/pcp_packet.hpp"
#include "protocol/scram_keys.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

namespace pgtorii::admin::init {

namespace {

template <class Optional>
auto required(Optional value)
{
    if (!value)
        throw failure{"could not perform cryptographic operation: OpenSSL reported an error"};
    return std::move(*value);
}

std::string verifier_for(const config::secret& password)
{
    return required(protocol::scram_verifier::from_password(password.view())).to_text();
}

class file_maker {
public:
    explicit file_maker(const plan& setup) : setup_(setup)
    {
        try {
            tls_ = runtime::make_self_signed(setup.host.names);
        } catch (const runtime::tls_failure& error) {
            throw failure{error.what()};
        }
    }

    std::vector<new_file> make() &&
    {
        if (!setup_.opts.is_multi_host()) add_instance({});
        for (const auto& each : setup_.site.hosts) add_host(each);
        for (std::size_t node = 0; setup_.enables_failover() && node < setup_.node_names.size();
             ++node) {
            add(settings_file_name(node),
                fmt::format("{} \\gexec\n",
                            fmt::join(setting_queries(setup_, node), " \\gexec\n")));
        }
        add("setup.sql",
            setup_sql(setup_, {verifier_for(monitor_password_), verifier_for(failover_password_),
                               verifier_for(rejoin_password_)}));
        return std::move(files_);
    }

private:
    using enum file_access;

    void add(std::string name, std::string_view content, file_access access = service)
    {
        files_.push_back({std::move(name), config::secret{content}, access});
    }

    void add_copy(const char* name, const std::string& path)
    {
        constexpr std::size_t bytes_max = 16 << 20;
        if (path.empty() || path == "system") return;
        const auto file = config::read_secret_file(path, bytes_max);
        if (file.failure != 0) throw failure{"could not read " + config::in_quotes(path)};
        add(name, file.bytes.view(), world_readable);
    }

    void add_instance(std::string_view interface)
    {
        const auto passwd_line = [this](const std::string& role, const config::secret& password) {
            return fmt::format(
                "{}:AES{}\n", role,
                required(config::encrypt_password(password.view(), encryption_key_.view())));
        };
        const auto pcp_user = [](const char* name, const config::secret& password) {
            return fmt::format("{}:{}\n", name, protocol::pcp_stored_hash(password.view()));
        };
        add("pgpool.conf", conf_text(setup_, interface, watchdog_key_.view()),
            setup_.opts.is_multi_host() ? service : world_readable);
        add("pool_hba.conf", hba_text(setup_), world_readable);
        add("pool_passwd",
            passwd_line(setup_.cluster.role, monitor_password_) +
                (setup_.enables_failover() ? passwd_line(setup_.failover_role(), failover_password_)
                                           : ""));
        add("pool_key", fmt::format("{}\n", encryption_key_.view()));
        add("pcp.conf",
            pcp_user("admin", pcp_admin_password_) +
                (setup_.enables_rejoin() ? pcp_user(rejoin_pcp_user, pcp_rejoin_password_) : ""));
        add("pcppass",
            fmt::format("*:{}:admin:{}\n", setup_.host.pcp_port, pcp_admin_password_.view()),
            owner);
        add("server.crt", tls_.certificate, world_readable);
        add("server.key", tls_.key.view());
    }

    void add_host(const site_host& host)
    {
        if (!host.watchdog_id && !setup_.enables_rejoin(host)) return;
        const auto first = files_.size();
        if (host.watchdog_id) {
            add_instance(host.interface);
            add("pgpool_node_id", fmt::format("{}\n", *host.watchdog_id), world_readable);
        }
        add_copy(copied_ca_name, setup_.where.tls.backend_ssl_ca_cert);
        add_copy(copied_crl_name, setup_.where.tls.backend_ssl_crl_file);
        if (setup_.enables_rejoin(host)) {
            add("rejoin", rejoin_script(setup_, host.servers.front()), script);
            add(check::rejoin_pcppass_name,
                fmt::format("*:*:{}:{}\n", rejoin_pcp_user, pcp_rejoin_password_.view()), owner);
            add(check::rejoin_pgpass_name,
                fmt::format("*:*:*:{}:{}\n", setup_.rejoin_role(), rejoin_password_.view()), owner);
        }
        add("install",
            install_script(installation_of(setup_, host), std::span{files_}.subspan(first)),
            script);
        for (auto& each : std::span{files_}.subspan(first)) each.name.insert(0, host.name + "/");
    }

    const plan& setup_;
    const config::secret encryption_key_ = required(config::random_secret());
    const config::secret watchdog_key_ = required(config::random_secret());
    const config::secret monitor_password_ = required(config::random_secret());
    const config::secret failover_password_ = required(config::random_secret());
    const config::secret rejoin_password_ = required(config::random_secret());
    const config::secret pcp_admin_password_ = required(config::random_secret());
    const config::secret pcp_rejoin_password_ = required(config::random_secret());
    runtime::certificate_pair tls_;
    std::vector<new_file> files_;
};

}  // namespace

std::vector<new_file> make_files(const plan& setup)
{
    return file_maker{setup}.make();
}

}  // namespace pgtorii::admin::init
