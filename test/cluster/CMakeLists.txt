# Tests against real PostgreSQL servers: one ctest test for each module, so that they run side by side. Sanitizer builds
# run those modules that drive the sessions; the others are about load, the command line and Pgpool-II, or too slow there.
file(GLOB paths CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} */test_*.py)
foreach(path IN LISTS paths)
  cmake_path(GET path FILENAME file)
  cmake_path(GET path PARENT_PATH labels_of_${file})
  set(cost_of_${file} 10)
  list(APPEND modules ${file})
endforeach()
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS modules.txt)
file(STRINGS modules.txt rows REGEX "^[a-z]")
foreach(row IN LISTS rows)
  string(REGEX MATCHALL "[^ ]+" row "${row}")
  list(POP_FRONT row module seconds)
  if(NOT test_${module}.py IN_LIST modules)
    message(FATAL_ERROR "modules.txt lists ${module}, but there is no test_${module}.py")
  endif()
  set(cost_of_test_${module}.py ${seconds})
  list(APPEND labels_of_test_${module}.py ${row})
endforeach()
list(REMOVE_ITEM modules test_kubernetes.py test_pods.py)  # only in test/run long
if(PGTORII_SANITIZE)
  list(REMOVE_ITEM modules test_load.py test_verbs.py test_differential.py test_differences.py test_lag.py
    test_transparency.py test_route.py test_route_agrees.py test_passwd.py test_auth_rules.py test_postgres18.py
    test_quickstart.py test_patroni.py test_failover_commands.py test_status_page.py test_metrics.py test_doctor.py
    test_container.py test_package.py test_documentation.py test_import_pgbouncer.py test_watchdog_hosts.py
    test_script_calls.py test_watchdog_service.py test_service_files.py test_problems.py test_rejoin.py test_three_hosts.py
    test_chart.py test_benchmark.py test_pgbouncer_differential.py test_supervisor.py test_site_maintenance.py)
  if(PGTORII_SANITIZE STREQUAL thread)
    list(REMOVE_ITEM modules test_atomicity.py test_routing_cases.py)
  endif()
endif()

if(NOT PGTORII_SANITIZE)  # sanitizers have a malloc of their own
  add_library(heap_meter MODULE ../support/heap_meter.cpp)
  add_library(hanging_names MODULE ../support/hanging_names.cpp)
  set(heap_meter --heap-meter $<TARGET_FILE:heap_meter>)
endif()

add_library(unshifted_timers MODULE ../support/unshifted_timers.cpp)  # for test_watchdog_members
target_compile_options(unshifted_timers PRIVATE -fno-sanitize=all)
target_link_options(unshifted_timers PRIVATE -fno-sanitize=all)

add_executable(address_holder ../support/address_holder.cpp)  # for test_virtual_address
target_link_libraries(address_holder PRIVATE pgtorii_ha)
set_target_properties(address_holder PROPERTIES UNITY_BUILD OFF)

# run.py ends with 77 when a test was skipped and none has failed.
foreach(file IN LISTS modules)
  string(REGEX REPLACE "^test_(.*)\\.py$" "\\1" module ${file})
  set(name ${PGTORII_VARIANT}_cluster_${module})
  add_test(NAME ${name} COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/run.py
    --program $<TARGET_FILE:pgtorii> --sanitizer "${PGTORII_SANITIZE}" ${heap_meter} test_${module})
  set_tests_properties(${name} PROPERTIES LABELS "cluster;${labels_of_${file}}" COST ${cost_of_${file}} TIMEOUT 3000
    SKIP_RETURN_CODE 77 ENVIRONMENT "${PGTORII_TEST_ENVIRONMENT}")
endforeach()

# The same modules with more time, or more of their random sessions, than a run for each change has.
function(pgtorii_long_test module setting)
  add_test(NAME ${PGTORII_VARIANT}_long_${module} COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/run.py
    --program $<TARGET_FILE:pgtorii> ${heap_meter} test_${module})
  set_tests_properties(${PGTORII_VARIANT}_long_${module} PROPERTIES LABELS long TIMEOUT 7200 SKIP_RETURN_CODE 77
    ENVIRONMENT "${PGTORII_TEST_ENVIRONMENT};${setting}")
endfunction()
if(NOT PGTORII_SANITIZE)
  # It asserts the length of outages.
  set_tests_properties(${PGTORII_VARIANT}_cluster_three_hosts PROPERTIES RUN_SERIAL ON)
  pgtorii_long_test(supervisor PGTORII_FAULTS=100)
  pgtorii_long_test(soak PGTORII_SOAK=600)
  pgtorii_long_test(memory PGTORII_CLIENTS=1000)
  pgtorii_long_test(sharing PGTORII_SCRIPTS=100)
  pgtorii_long_test(notifications PGTORII_SCRIPTS=300)
  pgtorii_long_test(tenants PGTORII_SCRIPTS=2000)
  pgtorii_long_test(random_changes PGTORII_SCRIPTS=2000)
  pgtorii_long_test(pgbouncer_differential PGTORII_SCRIPTS=200)
  pgtorii_long_test(query_stats PGTORII_STATEMENTS=1000000)
  pgtorii_long_test(atomicity PGTORII_STORIES=600)
  pgtorii_long_test(verdict_oracle PGTORII_SCHEMAS=2000)
  pgtorii_long_test(rejoin PGTORII_EVERY_STEP=1)
  pgtorii_long_test(rejoin_archive PGTORII_FAILOVERS=10)
  pgtorii_long_test(container PGTORII_IMAGE=1)
  pgtorii_long_test(chart "")
  pgtorii_long_test(kubernetes "")
  pgtorii_long_test(pods PGTORII_IMAGE=1)
  pgtorii_long_test(package PGTORII_INSTALL=1)
  pgtorii_long_test(watchdog_hosts PGTORII_STOP=60)
  foreach(module deferred_begin dump_and_restore foreign_rows memcached_faults newer_servers older_servers stale_rows)
    pgtorii_long_test(${module} PGTORII_ALL_MODES=1)
  endforeach()
endif()

# test/run versions: the modules again, on the oldest and the newest PostgreSQL that are served. ctest knows these tests only
# with -C versions. If a server can't be fetched they fail.
if(NOT PGTORII_SANITIZE)
  list(REMOVE_ITEM modules
    # They use Debian's packages of PostgreSQL, as a user of these would.
    test_benchmark.py test_container.py test_documentation.py test_package.py test_quickstart.py test_three_hosts.py
    test_supervisor.py test_site_maintenance.py
    # They compare with Pgpool-II 4.3, whose grammar is that of PostgreSQL 14, or with its programs.
    test_auth_rules.py test_differences.py test_differential.py test_pcp_programs.py test_script_calls.py
    # It needs the extension pgpool_recovery, which Debian has built for its own PostgreSQL.
    test_recovery.py
    # What members of a watchdog do among themselves, and on networks of their own.
    test_virtual_address.py test_watchdog_hosts.py test_watchdog_members.py test_watchdog_record.py
    test_watchdog_service.py test_witness.py test_watchdog_handover.py
    # Files, the command line, the resolver, the service manager and the browser.
    test_chart.py test_configuration_files.py test_names.py test_service.py test_status_page.py test_verbs.py
    # They have their own servers in every run.
    test_new_logins.py test_newer_servers.py test_older_servers.py test_postgres18.py)
  foreach(major 13 18)
    set(prefix ${PGTORII_VARIANT}_versions_${major})
    add_test(NAME ${prefix}_fetch CONFIGURATIONS versions
      COMMAND /usr/bin/python3 -B ${PROJECT_SOURCE_DIR}/test/support/postgres_versions.py ${major}
        ${CMAKE_BINARY_DIR})
    set_tests_properties(${prefix}_fetch PROPERTIES LABELS versions TIMEOUT 900 FIXTURES_SETUP postgres_${major})
    foreach(file IN LISTS modules)
      string(REGEX REPLACE "^test_(.*)\\.py$" "\\1" module ${file})
      add_test(NAME ${prefix}_${module} CONFIGURATIONS versions COMMAND /usr/bin/python3 -B
        ${CMAKE_CURRENT_SOURCE_DIR}/run.py --program $<TARGET_FILE:pgtorii> ${heap_meter} test_${module})
      set_tests_properties(${prefix}_${module} PROPERTIES LABELS versions TIMEOUT 3000 SKIP_RETURN_CODE 77
        FIXTURES_REQUIRED postgres_${major} COST ${cost_of_${file}}
        ENVIRONMENT "${PGTORII_TEST_ENVIRONMENT};PGTORII_POSTGRES_BIN=${CMAKE_BINARY_DIR}/postgres-${major}/bin")
    endforeach()
  endforeach()
endif()
