# Optimizing the libraries again for each test program would take minutes.
add_link_options($<$<CXX_COMPILER_ID:GNU>:-fno-lto>)

# Unit tests: one program for each folder under test/unit, from its *_test.cpp files.
if(Catch2_VERSION VERSION_LESS 3)
  add_library(pgtorii_catch_main STATIC unit/catch_main.cpp)
  target_link_libraries(pgtorii_catch_main PUBLIC Catch2::Catch2)
  target_compile_options(pgtorii_catch_main PRIVATE -O0)
  set(fail_without_tests --warn NoTests)
else()
  add_library(pgtorii_catch_main INTERFACE)
  target_include_directories(pgtorii_catch_main INTERFACE unit/catch2_v3)
  target_link_libraries(pgtorii_catch_main INTERFACE Catch2::Catch2WithMain)
endif()

# Names tell the build, since test/run runs several build trees in one go.
if(PGTORII_SANITIZE MATCHES address)
  set(PGTORII_VARIANT asan)
elseif(PGTORII_SANITIZE MATCHES thread)
  set(PGTORII_VARIANT tsan)
elseif(CMAKE_BUILD_TYPE STREQUAL Debug)
  set(PGTORII_VARIANT debug)
else()
  set(PGTORII_VARIANT release)
endif()
set(PGTORII_TEST_ENVIRONMENT
  "ASAN_OPTIONS=detect_stack_use_after_return=1:strict_string_checks=1"
  "UBSAN_OPTIONS=print_stacktrace=1"
  "TSAN_OPTIONS=second_deadlock_stack=1:suppressions=${CMAKE_CURRENT_SOURCE_DIR}/tsan.supp"
  "PGTORII_VARIANT=${PGTORII_VARIANT}")

# They read tables that stand beside them. The others know no path, so that all clones share what ccache keeps.
set_source_files_properties(unit/admin/manual_test.cpp unit/config/parameters/parameter_test.cpp
  unit/routing/sql/fact_cache_test.cpp unit/routing/rules/routing_cases_test.cpp
  PROPERTIES COMPILE_DEFINITIONS PGTORII_SOURCE_DIR="${PROJECT_SOURCE_DIR}")

function(pgtorii_unit_test folder)
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS unit/${folder}/*_test.cpp)
  if(NOT sources)
    return()
  endif()
  add_executable(unit_${folder} ${sources})
  target_link_libraries(unit_${folder} PRIVATE pgtorii_catch_main ${ARGN})
  pgtorii_compile_together(unit_${folder})
  # In batches, because many test files have helpers with the same names.
  set_target_properties(unit_${folder} PROPERTIES UNITY_BUILD_MODE BATCH UNITY_BUILD_BATCH_SIZE 10)
  target_precompile_headers(unit_${folder} PRIVATE <catch2/catch.hpp>)
  if(folder MATCHES "^(ha|core|admin)$")
    target_precompile_headers(unit_${folder} PRIVATE ${PROJECT_SOURCE_DIR}/core/runtime/control/precompiled.hpp)
  endif()
  if(NOT PGTORII_SANITIZE AND NOT folder MATCHES "^(ha|routing)$")
    # Optimizing the tests takes longer than running them, except for the simulations in those two.
    target_compile_options(unit_${folder} PRIVATE -O0)
  endif()
  set(names ${PGTORII_VARIANT}_unit_${folder})
  if(folder STREQUAL core)
    # The written scripts take most of the time, so they run beside the other tests.
    add_test(NAME ${names} COMMAND unit_core ${fail_without_tests} "~A scripted session*")
    add_test(NAME ${PGTORII_VARIANT}_unit_scripts COMMAND unit_core ${fail_without_tests} "A scripted session*")
    list(APPEND names ${PGTORII_VARIANT}_unit_scripts)
    add_test(NAME ${PGTORII_VARIANT}_long_scripts COMMAND unit_core ${fail_without_tests} "A scripted session*")
    set_tests_properties(${PGTORII_VARIANT}_long_scripts PROPERTIES LABELS long TIMEOUT 7200
      ENVIRONMENT "${PGTORII_TEST_ENVIRONMENT};PGTORII_EVERY_STEP=1")
  else()
    add_test(NAME ${names} COMMAND unit_${folder})
  endif()
  set_tests_properties(${names} PROPERTIES LABELS unit COST 100
    TIMEOUT 3600
    ENVIRONMENT "${PGTORII_TEST_ENVIRONMENT}")
endfunction()

if(NOT PGTORII_VARIANT STREQUAL tsan)  # nothing in these has threads
  pgtorii_unit_test(config pgtorii_config)
  pgtorii_unit_test(protocol pgtorii_protocol)
endif()
pgtorii_unit_test(routing pgtorii_routing pg_query)
pgtorii_unit_test(ha pgtorii_ha)
pgtorii_unit_test(core pgtorii_core)
# simdjson by its target: a file built without its definitions has another layout of the parser.
pgtorii_unit_test(admin pgtorii_admin simdjson::simdjson)

if(NOT PGTORII_SANITIZE)
  add_test(NAME ${PGTORII_VARIANT}_long_failovers COMMAND unit_ha ${fail_without_tests} "However servers*")
  set_tests_properties(${PGTORII_VARIANT}_long_failovers PROPERTIES LABELS long TIMEOUT 7200
    ENVIRONMENT "${PGTORII_TEST_ENVIRONMENT};PGTORII_SIMULATIONS=10000")
  add_test(NAME ${PGTORII_VARIANT}_long_search COMMAND unit_ha ${fail_without_tests} "synchronous_mode survives*")
  set_tests_properties(${PGTORII_VARIANT}_long_search PROPERTIES LABELS long TIMEOUT 7200
    ENVIRONMENT "${PGTORII_TEST_ENVIRONMENT};PGTORII_SEARCH_FAULTS=2;PGTORII_SEARCH_DISTANCE=4")
endif()

# Checks on the code itself: they need a configured build tree and nothing built, so that test/run begins with them.
if(NOT PGTORII_SANITIZE)
  foreach(check conditional_awaits layering markdown_links parameters)
    add_test(NAME ${PGTORII_VARIANT}_checks_${check} COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/${check}.py)
    set_tests_properties(${PGTORII_VARIANT}_checks_${check} PROPERTIES LABELS checks)
  endforeach()
  set(checks /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/checks.py --build ${CMAKE_BINARY_DIR})
  foreach(check tidy format shell python types)
    add_test(NAME ${PGTORII_VARIANT}_checks_${check} COMMAND ${checks} ${check})
    set_tests_properties(${PGTORII_VARIANT}_checks_${check} PROPERTIES LABELS checks TIMEOUT 3600)
  endforeach()
  add_test(NAME ${PGTORII_VARIANT}_checks_self COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/self_test.py)
  set_tests_properties(${PGTORII_VARIANT}_checks_self PROPERTIES LABELS checks TIMEOUT 300)
  add_test(NAME ${PGTORII_VARIANT}_long_tidy COMMAND ${checks} --all tidy)
  set_tests_properties(${PGTORII_VARIANT}_long_tidy PROPERTIES LABELS long TIMEOUT 7200)
endif()

# Fuzz targets (libFuzzer), a test of a minute each: test/run fuzz. The preset "fuzz" is that of asan with the instrumentation
# by which the fuzzer sees what an input has reached. By hand: cmake --build build/fuzz --target fuzz_sasl && build/fuzz/fuzz_sasl
function(pgtorii_fuzz_target name)
  add_executable(fuzz_${name} EXCLUDE_FROM_ALL fuzz/${name}_fuzz.cpp)
  add_dependencies(fuzz fuzz_${name})
  target_link_libraries(fuzz_${name} PRIVATE ${ARGN})
  target_link_options(fuzz_${name} PRIVATE -fsanitize=fuzzer)
  # What it finds goes into a directory of the build, where it begins the next time; fuzz/seeds has where it begins first.
  set(corpus ${CMAKE_BINARY_DIR}/corpus/${name})
  file(MAKE_DIRECTORY ${corpus})
  file(GLOB seeds CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/fuzz/seeds/${name})
  add_test(NAME fuzz_${name} COMMAND fuzz_${name} -max_total_time=60 -timeout=25 -rss_limit_mb=4096 -max_len=4096
    -print_final_stats=1 ${corpus} ${seeds})
  set_tests_properties(fuzz_${name} PROPERTIES LABELS fuzz TIMEOUT 300 ENVIRONMENT "${PGTORII_TEST_ENVIRONMENT}")
endfunction()

if(PGTORII_SANITIZE MATCHES fuzzer)
  add_custom_target(fuzz)
  pgtorii_fuzz_target(config pgtorii_config)
  pgtorii_fuzz_target(pool_hba pgtorii_config)
  pgtorii_fuzz_target(pool_passwd pgtorii_config)
  pgtorii_fuzz_target(startup pgtorii_protocol)
  pgtorii_fuzz_target(proxy_header pgtorii_protocol)
  pgtorii_fuzz_target(sasl pgtorii_protocol)
  pgtorii_fuzz_target(client_stream pgtorii_core)
  pgtorii_fuzz_target(server_replies pgtorii_core)
  pgtorii_fuzz_target(catalog_answer pgtorii_routing)
  pgtorii_fuzz_target(memcached pgtorii_core OpenSSL::Crypto)
  pgtorii_fuzz_target(routing pgtorii_routing)
  pgtorii_fuzz_target(route pgtorii_admin)
  pgtorii_fuzz_target(pcp_answer pgtorii_admin)
  pgtorii_fuzz_target(pcp pgtorii_admin)
  pgtorii_fuzz_target(web pgtorii_admin)
  pgtorii_fuzz_target(rejoin pgtorii_admin)
  pgtorii_fuzz_target(member pgtorii_ha)
  pgtorii_fuzz_target(record pgtorii_ha)
endif()

add_subdirectory(cluster)
add_subdirectory(fault_injection)
add_subdirectory(drivers)
add_subdirectory(promises)
add_subdirectory(suites)
add_subdirectory(applications)
add_subdirectory(portability)
