#pragma once
// OpenLDAP's client library, loaded at run time because its name differs between systems. A static
// copy would bring a second TLS library, and ignore the system's ldap.conf and security updates.

#include <ldap.h>

#include <stdexcept>

namespace pgtorii::core {

/// These functions, and the structures that they take, are the same in OpenLDAP 2.4 to 2.6.
struct ldap_functions {
    decltype(&::ber_sockbuf_add_io) ber_sockbuf_add_io;
    decltype(&::ber_sockbuf_ctrl) ber_sockbuf_ctrl;
    decltype(&::ldap_count_entries) ldap_count_entries;
    decltype(&::ldap_err2string) ldap_err2string;
    decltype(&::ldap_first_entry) ldap_first_entry;
    decltype(&::ldap_get_dn) ldap_get_dn;
    decltype(&::ldap_get_option) ldap_get_option;
    decltype(&::ldap_initialize) ldap_initialize;
    decltype(&::ldap_memfree) ldap_memfree;
    decltype(&::ldap_msgfree) ldap_msgfree;
    decltype(&::ldap_sasl_bind_s) ldap_sasl_bind_s;
    decltype(&::ldap_search_ext_s) ldap_search_ext_s;
    decltype(&::ldap_set_option) ldap_set_option;
    decltype(&::ldap_start_tls_s) ldap_start_tls_s;
    decltype(&::ldap_unbind_ext_s) ldap_unbind_ext_s;
};

class ldap_unavailable : public std::runtime_error {
public:
    using std::runtime_error::runtime_error;
};

/// Loads the library at the first call. Throws ldap_unavailable, and tries again at the next call,
/// so that installing the library needs no restart. Thread-safe.
const ldap_functions& libldap();

}  // namespace pgtorii::core
