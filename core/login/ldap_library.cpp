#include "core/login/ldap_library.hpp"

#include <fmt/format.h>

#include <dlfcn.h>
#include <string>

namespace pgtorii::core {
namespace {

void* open_libldap()
{
    std::string errors;
    // OpenLDAP 2.6, 2.5, and the thread-safe variant of 2.4.
    for (const char* name : {"libldap.so.2", "libldap-2.5.so.0", "libldap_r-2.4.so.2"}) {
        if (void* library = ::dlopen(name, RTLD_NOW | RTLD_LOCAL)) return library;
        errors += fmt::format("{}{}", errors.empty() ? "" : "; ", ::dlerror());
    }
    throw ldap_unavailable{fmt::format("could not load the OpenLDAP client library: {}", errors)};
}

ldap_functions load_libldap()
{
    void* library = open_libldap();
    // dlsym also searches liblber, on which the library depends.
    const auto find = [&]<typename Function>(Function*& function, const char* name) {
        function = reinterpret_cast<Function*>(::dlsym(library, name));
        if (function == nullptr)
            throw ldap_unavailable{fmt::format("the OpenLDAP client library lacks {}()", name)};
    };
    ldap_functions found{};
    find(found.ber_sockbuf_add_io, "ber_sockbuf_add_io");
    find(found.ber_sockbuf_ctrl, "ber_sockbuf_ctrl");
    find(found.ldap_count_entries, "ldap_count_entries");
    find(found.ldap_err2string, "ldap_err2string");
    find(found.ldap_first_entry, "ldap_first_entry");
    find(found.ldap_get_dn, "ldap_get_dn");
    find(found.ldap_get_option, "ldap_get_option");
    find(found.ldap_initialize, "ldap_initialize");
    find(found.ldap_memfree, "ldap_memfree");
    find(found.ldap_msgfree, "ldap_msgfree");
    find(found.ldap_sasl_bind_s, "ldap_sasl_bind_s");
    find(found.ldap_search_ext_s, "ldap_search_ext_s");
    find(found.ldap_set_option, "ldap_set_option");
    find(found.ldap_start_tls_s, "ldap_start_tls_s");
    find(found.ldap_unbind_ext_s, "ldap_unbind_ext_s");

    // The first call initializes the library's globals, and must not race with another call.
    int version = 0;
    found.ldap_get_option(nullptr, LDAP_OPT_PROTOCOL_VERSION, &version);
    return found;
}

}  // namespace

const ldap_functions& libldap()
{
    static const ldap_functions functions = load_libldap();
    return functions;
}

}  // namespace pgtorii::core
