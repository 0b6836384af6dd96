#include "core/login/ldap_check.hpp"

#include "core/login/ldap_library.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <memory>
#include <poll.h>
#include <string>
#include <sys/time.h>

namespace pgtorii::core {
namespace {

/// Thrown away with the verdict that it becomes.
struct refusal {
    std::string reason;
};

/// A character with a meaning as a backslash and two hex digits, which names and filters both know.
std::string escaped(std::string_view text, std::string_view special)
{
    std::string made;
    for (const char c : text) {
        if (!special.contains(c))
            made += c;
        else
            made += fmt::format("\\{:02x}", static_cast<unsigned char>(c));
    }
    return made;
}

/// For each server its URL, with blanks between them: the library takes the first that answers.
std::string urls_of(const config::ldap_options& options)
{
    std::string made;
    std::string_view rest = options.server;
    while (!rest.empty()) {
        const auto server = rest.substr(0, rest.find(' '));
        rest.remove_prefix(std::min(server.size() + 1, rest.size()));
        if (server.empty()) continue;
        made += fmt::format("{}{}://{}", made.empty() ? "" : " ",
                            options.is_ldaps ? "ldaps" : "ldap", server);
        if (options.port != 0) made += fmt::format(":{}", options.port);
    }
    return made;
}

std::string filter_of(const config::ldap_options& options, std::string_view user)
{
    constexpr std::string_view mark = "$username";
    const auto name = escaped(user, "*()\\");
    if (options.search_filter.empty())
        return fmt::format(
            "({}={})", options.search_attribute.empty() ? "uid" : options.search_attribute, name);
    auto filter = options.search_filter;
    for (auto at = filter.find(mark); at != filter.npos; at = filter.find(mark, at + name.size()))
        filter.replace(at, mark.size(), name);
    return filter;
}

/// The library's own limits don't hold for a TLS handshake: with a server that has gone silent it
/// would read for ever, at full speed. So what it reads goes through a layer that waits, but only
/// up to a time limit after the connection was made.
class bounded_reading {
public:
    explicit bounded_reading(std::chrono::seconds time_limit) : time_limit_(time_limit) {}
    bounded_reading(const bounded_reading&) = delete;
    bounded_reading& operator=(const bounded_reading&) = delete;

    /// For LDAP_OPT_CONNECT_CB; this object outlives the connection.
    void* callbacks() { return &callbacks_; }

private:
    static int on_connect(LDAP*, Sockbuf* socket, LDAPURLDesc*, sockaddr*, ldap_conncb* self)
    {
        constexpr int below_tls = LBER_SBIOD_LEVEL_PROVIDER + 1;
        auto& reading = *static_cast<bounded_reading*>(self->lc_arg);
        reading.deadline_ = std::chrono::steady_clock::now() + reading.time_limit_;
        return libldap().ber_sockbuf_add_io(socket, &layer_, below_tls, &reading);
    }
    static void on_close(LDAP*, Sockbuf*, ldap_conncb*) {}

    static int set_up(Sockbuf_IO_Desc* at, void* self)
    {
        at->sbiod_pvt = self;
        return 0;
    }
    static int control(Sockbuf_IO_Desc* at, int option, void* value)
    {
        return LBER_SBIOD_CTRL_NEXT(at, option, value);
    }
    static ber_slen_t read(Sockbuf_IO_Desc* at, void* buffer, ber_len_t size)
    {
        const auto& self = *static_cast<const bounded_reading*>(at->sbiod_pvt);
        const auto left = std::chrono::ceil<std::chrono::milliseconds>(
            self.deadline_ - std::chrono::steady_clock::now());
        pollfd socket{.fd = -1, .events = POLLIN, .revents = 0};
        libldap().ber_sockbuf_ctrl(at->sbiod_sb, LBER_SB_OPT_GET_FD, &socket.fd);
        if (left.count() > 0 && ::poll(&socket, 1, static_cast<int>(left.count())) != 0)
            return LBER_SBIOD_READ_NEXT(at, buffer, size);
        errno = ETIMEDOUT;
        return -1;
    }
    static ber_slen_t write(Sockbuf_IO_Desc* at, void* buffer, ber_len_t size)
    {
        return LBER_SBIOD_WRITE_NEXT(at, buffer, size);
    }

    static inline Sockbuf_IO layer_{&set_up, nullptr, &control, &read, &write, nullptr};

    std::chrono::seconds time_limit_;
    std::chrono::steady_clock::time_point deadline_;
    ldap_conncb callbacks_{&on_connect, &on_close, this};
};

/// A connection to a directory. Its functions throw a refusal.
class directory {
public:
    directory(const config::ldap_options& options, std::chrono::seconds time_limit)
        : reading_(time_limit),
          limit_{.tv_sec = time_limit.count(), .tv_usec = 0}
    {
        LDAP* opened = nullptr;
        const auto urls = urls_of(options);
        check(libldap().ldap_initialize(&opened, urls.c_str()),
              fmt::format("could not initialize LDAP for \"{}\"", urls));
        connection_.reset(opened);
        const int version = LDAP_VERSION3;
        set(LDAP_OPT_PROTOCOL_VERSION, &version);
        set(LDAP_OPT_NETWORK_TIMEOUT, &limit_);
        set(LDAP_OPT_TIMEOUT, &limit_);
        set(LDAP_OPT_REFERRALS, LDAP_OPT_OFF);
        set(LDAP_OPT_CONNECT_CB, reading_.callbacks());
        if (options.starts_tls)
            check(libldap().ldap_start_tls_s(opened, nullptr, nullptr),
                  "could not start LDAP TLS session");
    }

    void log_in(const std::string& name, std::string_view password)
    {
        std::string copy{password};  // the library wants to be able to write
        berval secret{.bv_len = copy.size(), .bv_val = copy.data()};
        const int status = libldap().ldap_sasl_bind_s(
            connection_.get(), name.c_str(), LDAP_SASL_SIMPLE, &secret, nullptr, nullptr, nullptr);
        config::wipe(copy);
        check(status, fmt::format("could not log in as \"{}\"", name));
    }

    /// The name of the only entry.
    std::string find(const std::string& base, config::ldap_scope scope, const std::string& filter)
    {
        constexpr int entries_max = 2;  // one more than there may be
        std::string none = LDAP_NO_ATTRS;
        char* attributes[] = {none.data(), nullptr};
        LDAPMessage* answer = nullptr;
        const int status = libldap().ldap_search_ext_s(
            connection_.get(), base.c_str(), scope_of(scope), filter.c_str(), attributes, 0,
            nullptr, nullptr, &limit_, entries_max, &answer);
        const std::unique_ptr<LDAPMessage, int (*)(LDAPMessage*)> found{answer,
                                                                        libldap().ldap_msgfree};
        const auto what = fmt::format("LDAP search for \"{}\" in \"{}\"", filter, base);
        if (status != LDAP_SIZELIMIT_EXCEEDED) check(status, what + " failed");
        const int count = libldap().ldap_count_entries(connection_.get(), found.get());
        if (count != 1)
            throw refusal{
                fmt::format("{} found {}", what, count < 1 ? "no entry" : "more than one entry")};
        const std::unique_ptr<char, void (*)(void*)> name{
            libldap().ldap_get_dn(connection_.get(),
                                  libldap().ldap_first_entry(connection_.get(), found.get())),
            libldap().ldap_memfree};
        if (!name) throw refusal{what + " found an entry without a DN"};
        return name.get();
    }

private:
    static int scope_of(config::ldap_scope scope)
    {
        switch (scope) {
        case config::ldap_scope::base: return LDAP_SCOPE_BASE;
        case config::ldap_scope::one: return LDAP_SCOPE_ONELEVEL;
        case config::ldap_scope::subtree: break;
        }
        return LDAP_SCOPE_SUBTREE;
    }

    void set(int option, const void* value)
    {
        check(libldap().ldap_set_option(connection_.get(), option, value),
              "could not set LDAP option");
    }

    void check(int status, const std::string& what)
    {
        if (status == LDAP_SUCCESS) return;
        char* told = nullptr;
        if (connection_) {
            libldap().ldap_get_option(connection_.get(), LDAP_OPT_DIAGNOSTIC_MESSAGE,
                                      static_cast<void*>(&told));
        }
        const std::unique_ptr<char, void (*)(void*)> detail{told, libldap().ldap_memfree};
        throw refusal{fmt::format("{}: {}{}{}", what, libldap().ldap_err2string(status),
                                  told ? ": " : "", told ? told : "")};
    }

    static int close(LDAP* connection)
    {
        return libldap().ldap_unbind_ext_s(connection, nullptr, nullptr);
    }

    bounded_reading reading_;
    std::unique_ptr<LDAP, int (*)(LDAP*)> connection_{nullptr, &close};
    timeval limit_;
};

}  // namespace

password_verdict check_by_ldap(const config::ldap_options& options, std::string_view user,
                               std::string_view password, std::chrono::seconds time_limit)
{
    if (password.empty()) return {.reason = "the password is empty"};
    try {
        directory asked{options, time_limit};
        std::string name;
        if (options.searches()) {
            // Without a name of its own it searches as nobody.
            if (!options.bind_name.empty())
                asked.log_in(options.bind_name, options.bind_password.view());
            name = asked.find(options.base_name, options.scope, filter_of(options, user));
        } else {
            // Joined as they are, as PostgreSQL does: it needn't be a distinguished name. Active
            // Directory takes user@domain and DOMAIN\user, too.
            name = options.prefix + std::string{user} + options.suffix;
        }
        asked.log_in(name, password);
        return {.is_right = true};
    } catch (const refusal& refused) {
        return {.reason = refused.reason};
    } catch (const ldap_unavailable& failure) {
        return {.reason = failure.what()};
    }
}

std::optional<std::string> ldap_load_error()
{
    try {
        libldap();
        return std::nullopt;
    } catch (const ldap_unavailable& failure) {
        return failure.what();
    }
}

}  // namespace pgtorii::core
