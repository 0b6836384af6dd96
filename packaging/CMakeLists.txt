# `cmake --install`, and `cpack` for a Debian package.
include(GNUInstallDirs)
install(TARGETS pgtorii RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR})
install(FILES ${PROJECT_SOURCE_DIR}/README.md ${PROJECT_SOURCE_DIR}/LICENSE DESTINATION ${CMAKE_INSTALL_DOCDIR})
install(DIRECTORY ${PROJECT_SOURCE_DIR}/docs DESTINATION ${CMAKE_INSTALL_DOCDIR})
install(FILES grafana-dashboard.json logrotate pgpool.conf pgtorii-rejoin.conf prometheus-alerts.yml
  DESTINATION ${CMAKE_INSTALL_DATADIR}/pgtorii)
install(FILES pgtorii.service pgtorii.socket DESTINATION lib/systemd/system)

# The program writes its own manual pages and completion.
set(manual)
function(pgtorii_manual page file filter destination)
  add_custom_command(OUTPUT ${file} DEPENDS pgtorii VERBATIM
    COMMAND sh -c "$<TARGET_FILE:pgtorii> --print-manual=${page} | ${filter} > ${file}")
  install(FILES ${CMAKE_CURRENT_BINARY_DIR}/${file} DESTINATION ${destination})
  set(manual ${manual} ${CMAKE_CURRENT_BINARY_DIR}/${file} PARENT_SCOPE)
endfunction()
if(NOT PGTORII_SANITIZE AND NOT PGTORII_PROFILE STREQUAL "make")
  pgtorii_manual(pgtorii.1 pgtorii.1.gz "gzip -9n" ${CMAKE_INSTALL_MANDIR}/man1)
  pgtorii_manual(pgtorii-config.5 pgtorii-config.5.gz "gzip -9n" ${CMAKE_INSTALL_MANDIR}/man5)
  pgtorii_manual(completion.bash pgtorii cat ${CMAKE_INSTALL_DATADIR}/bash-completion/completions)
  add_custom_target(manual ALL DEPENDS ${manual})
endif()

# Which names of Pgpool-II's programs it answers to: packaging/debian/postinst makes links of them.
list(JOIN PGTORII_PROGRAMS "\n" programs)
file(WRITE ${CMAKE_CURRENT_BINARY_DIR}/programs "${programs}\n")
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/programs DESTINATION ${CMAKE_INSTALL_DATADIR}/pgtorii)

set(CPACK_GENERATOR DEB)
set(CPACK_PACKAGE_NAME pgtorii)
set(CPACK_PACKAGE_CONTACT "The pgtorii developers <pgtorii@localhost>")
set(CPACK_PACKAGE_DESCRIPTION_SUMMARY "Pooler, router and failover for PostgreSQL, in place of Pgpool-II")
set(CPACK_PACKAGING_INSTALL_PREFIX /usr)
set(CPACK_STRIP_FILES ON)
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_SECTION database)
set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
set(CPACK_DEBIAN_PACKAGE_DEPENDS postgresql-common)  # it makes the user postgres and /run/postgresql
set(CPACK_DEBIAN_PACKAGE_RECOMMENDS iputils-ping)  # for trusted_servers
set(CPACK_DEBIAN_PACKAGE_CONTROL_EXTRA)
foreach(script postinst prerm postrm)
  list(APPEND CPACK_DEBIAN_PACKAGE_CONTROL_EXTRA ${CMAKE_CURRENT_SOURCE_DIR}/debian/${script})
endforeach()
set(CPACK_DEBIAN_PACKAGE_CONTROL_STRICT_PERMISSION ON)
include(CPack)
