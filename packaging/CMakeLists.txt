# `cmake --install`, and `cpack` for the packages.
install(TARGETS pgtorii RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR})
install(FILES ${PROJECT_SOURCE_DIR}/README.md ${PROJECT_SOURCE_DIR}/LICENSE DESTINATION ${CMAKE_INSTALL_DOCDIR})
install(DIRECTORY ${PROJECT_SOURCE_DIR}/docs DESTINATION ${CMAKE_INSTALL_DOCDIR})
install(FILES grafana-dashboard.json logrotate pgpool.conf pgtorii-rejoin.conf prometheus-alerts.yml
  DESTINATION ${CMAKE_INSTALL_DATADIR}/pgtorii)
install(PROGRAMS setup DESTINATION ${CMAKE_INSTALL_DATADIR}/pgtorii)
install(FILES pgtorii.service pgtorii.socket DESTINATION lib/systemd/system)
install(FILES pgtorii-local.conf DESTINATION lib/systemd/system/pgtorii.service.d RENAME host.conf)

# The program writes its own manual pages and completion.
set(manual)
function(pgtorii_manual page file filter destination)
  add_custom_command(OUTPUT ${file} DEPENDS pgtorii VERBATIM
    COMMAND pgtorii --print-manual=${page} > ${page}
    COMMAND sh -c "${filter} < ${page} > ${file}")
  install(FILES ${CMAKE_CURRENT_BINARY_DIR}/${file} DESTINATION ${destination})
  set(manual ${manual} ${CMAKE_CURRENT_BINARY_DIR}/${file} PARENT_SCOPE)
endfunction()
if(NOT PGTORII_SANITIZE AND NOT PGTORII_PROFILE STREQUAL "make"
   AND (CMAKE_CROSSCOMPILING_EMULATOR OR NOT CMAKE_CROSSCOMPILING))
  pgtorii_manual(pgtorii.1 pgtorii.1.gz "gzip -9n" ${CMAKE_INSTALL_MANDIR}/man1)
  pgtorii_manual(pgtorii-config.5 pgtorii-config.5.gz "gzip -9n" ${CMAKE_INSTALL_MANDIR}/man5)
  pgtorii_manual(completion.bash pgtorii cat ${CMAKE_INSTALL_DATADIR}/bash-completion/completions)
  add_custom_target(manual ALL DEPENDS ${manual})
endif()

# The names of the Pgpool-II programs that pgtorii implements. packaging/setup creates links with these names.
list(JOIN PGTORII_PROGRAMS "\n" programs)
file(WRITE ${CMAKE_CURRENT_BINARY_DIR}/programs "${programs}\n")
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/programs DESTINATION ${CMAKE_INSTALL_DATADIR}/pgtorii)

set(CPACK_GENERATOR DEB)
set(CPACK_PACKAGE_NAME pgtorii)
set(CPACK_PACKAGE_VERSION ${PGTORII_VERSION})
set(CPACK_SYSTEM_NAME linux-${CMAKE_SYSTEM_PROCESSOR})
set(CPACK_PROJECT_CONFIG_FILE ${CMAKE_CURRENT_SOURCE_DIR}/generators.cmake)
set(CPACK_VERBATIM_VARIABLES ON)
set(CPACK_PACKAGE_VENDOR "The pgtorii developers")
set(CPACK_PACKAGE_CONTACT "The pgtorii developers <pgtorii@localhost>")
set(CPACK_PACKAGE_DESCRIPTION_SUMMARY "Pooler, router and failover for PostgreSQL, in place of Pgpool-II")
set(CPACK_PACKAGING_INSTALL_PREFIX /usr)
set(CPACK_STRIP_FILES ON)

set(CPACK_DEBIAN_PACKAGE_ARCHITECTURE ${debian_architecture})
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_SECTION database)
# postgresql-common makes the user postgres and /run/postgresql.
set(CPACK_DEBIAN_PACKAGE_DEPENDS "postgresql-common, libldap2 | libldap-2.5-0")
if(is_portable)
  string(APPEND CPACK_DEBIAN_PACKAGE_DEPENDS ", libc6 (>= 2.34), libssl3t64 | libssl3, libpam0g (>= 1.4.0)")
else()
  set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
endif()
set(CPACK_DEBIAN_PACKAGE_RECOMMENDS iputils-ping)  # for trusted_servers
set(CPACK_DEBIAN_PACKAGE_CONTROL_EXTRA)
foreach(script postinst prerm postrm)
  list(APPEND CPACK_DEBIAN_PACKAGE_CONTROL_EXTRA ${CMAKE_CURRENT_SOURCE_DIR}/debian/${script})
endforeach()
set(CPACK_DEBIAN_PACKAGE_CONTROL_STRICT_PERMISSION ON)

set(CPACK_RPM_FILE_NAME RPM-DEFAULT)
set(CPACK_RPM_PACKAGE_ARCHITECTURE ${CMAKE_SYSTEM_PROCESSOR})
set(CPACK_RPM_PACKAGE_LICENSE PostgreSQL)
set(CPACK_RPM_PACKAGE_GROUP Applications/Databases)
set(CPACK_RPM_PACKAGE_DESCRIPTION "${CPACK_PACKAGE_DESCRIPTION_SUMMARY}.")
set(CPACK_PACKAGE_RELOCATABLE OFF)
set(CPACK_RPM_PACKAGE_REQUIRES openldap)  # rpmbuild adds the libraries that the program links
set(CPACK_RPM_PACKAGE_REQUIRES_POST shadow-utils)
set(CPACK_RPM_POST_INSTALL_SCRIPT_FILE ${CMAKE_CURRENT_SOURCE_DIR}/rpm/post)
set(CPACK_RPM_PRE_UNINSTALL_SCRIPT_FILE ${CMAKE_CURRENT_SOURCE_DIR}/rpm/preun)
# The program is already stripped, and the host's strip may not know its architecture.
set(CPACK_RPM_SPEC_MORE_DEFINE "%define _build_id_links none\n%define __strip /bin/true\nRecommends: iputils")
# These directories belong to the system's packages.
set(CPACK_RPM_EXCLUDE_FROM_AUTO_FILELIST_ADDITION /usr/lib/systemd /usr/lib/systemd/system /usr/share/man
  /usr/share/man/man1 /usr/share/man/man5 /usr/share/bash-completion /usr/share/bash-completion/completions)
include(CPack)
