cmake_minimum_required(VERSION 4.4)

project(pgtorii VERSION 0.3.0 LANGUAGES C CXX)
include(packaging/version.cmake)

set(CMAKE_C_STANDARD 23)
set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})
set_property(GLOBAL PROPERTY USE_FOLDERS ON)

find_program(PGTORII_CCACHE ccache)
if(PGTORII_CCACHE)
  # Without being told so it never keeps what was compiled with a precompiled header.
  set(CMAKE_CXX_COMPILER_LAUNCHER ${CMAKE_COMMAND} -E env CCACHE_SLOPPINESS=pch_defines,time_macros ${PGTORII_CCACHE})
  set(CMAKE_C_COMPILER_LAUNCHER ${PGTORII_CCACHE})
endif()

set(PGTORII_SANITIZE "" CACHE STRING "Sanitizers, as in -fsanitize=: 'address,undefined' or 'thread'")
option(PGTORII_TESTS "Build the tests" ON)

# Before the options below, which are not for the sources of other projects.
include(packaging/libraries.cmake)
include(bench/profile.cmake)

# The presets turn warnings into errors. char is unsigned by default on Arm, but hosts of both kinds must agree on hashes.
add_compile_options(-Wall -Wextra -Wpedantic -fno-omit-frame-pointer -fsigned-char)
if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
  # ccache and precompiled headers agree only when the header's time stamp is left out of it.
  add_compile_options($<$<COMPILE_LANGUAGE:CXX>:-Xclang$<SEMICOLON>-fno-pch-timestamp>)
  # g++ would also warn of constructor parameters named after members, and of Boost's error categories.
  add_compile_options(-Wshadow -Wnon-virtual-dtor)
  add_compile_options(-Wno-c2y-extensions)  # Catch2 uses __COUNTER__
  add_compile_options(-Wno-deprecated-declarations)  # Beast 1.81 uses std::aligned_storage
else()
  add_compile_options(-fpch-preprocess)  # for ccache
  add_compile_options(-Wno-mismatched-new-delete)  # Asio's allocator of coroutine frames causes it
  # The optimizer gives these warnings, and often wrongly for inlined code of the libraries.
  foreach(warning maybe-uninitialized array-bounds stringop-overflow stringop-overread restrict free-nonheap-object
      dangling-pointer)
    add_compile_options(-Wno-error=${warning})
  endforeach()
endif()

# Compiles the files of a target as one, because most of the time goes to their headers. Debug builds compile each file by
# itself, with the remaining arguments as precompiled headers. See "Unity builds" in docs/testing.md.
function(pgtorii_compile_together target)
  if(CMAKE_BUILD_TYPE STREQUAL Debug AND NOT CMAKE_UNITY_BUILD)
    target_precompile_headers(${target} PRIVATE ${ARGN})
    return()
  endif()
  # The profile has a file for each translation unit, whose name a named group keeps.
  set_target_properties(${target} PROPERTIES UNITY_BUILD ON UNITY_BUILD_MODE GROUP)
  get_target_property(sources ${target} SOURCES)
  set_source_files_properties(${sources} PROPERTIES UNITY_GROUP ${target})
  # A name may shadow one of another file. g++ takes the included files for headers.
  target_compile_options(${target} PRIVATE -Wno-shadow $<$<CXX_COMPILER_ID:GNU>:-Wno-subobject-linkage>)
endfunction()

if(PGTORII_SANITIZE)
  add_compile_options(-fsanitize=${PGTORII_SANITIZE} -fno-sanitize-recover=all)
  add_link_options(-fsanitize=${PGTORII_SANITIZE})
endif()

# Nested calls of coroutines allocate a frame each time with the default cache of two blocks.
add_compile_definitions(BOOST_ASIO_RECYCLING_ALLOCATOR_CACHE_SIZE=8 BOOST_ASIO_NO_DEPRECATED
  BOOST_ASIO_SEPARATE_COMPILATION)

# One library for each folder, with just the edges that core/README.md and its neighbours tell: an include across a missing edge
# still finds the header, so test/layering.py checks the include lines themselves.
function(pgtorii_library name folder)
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${folder}/*.cpp)
  if(name STREQUAL core)
    list(FILTER sources EXCLUDE REGEX "/core/(base|runtime|session)/")
  endif()
  list(FILTER sources EXCLUDE REGEX "/core/main\\.cpp$")
  add_library(pgtorii_${name} STATIC ${sources})
  target_include_directories(pgtorii_${name} PUBLIC ${PROJECT_SOURCE_DIR})
  target_link_libraries(pgtorii_${name} PUBLIC Boost::headers fmt::fmt ${ARGN})
endfunction()

pgtorii_library(config config PRIVATE re2 OpenSSL::Crypto)
pgtorii_library(protocol protocol PRIVATE OpenSSL::Crypto idn)
pgtorii_library(runtime core/runtime pgtorii_config Threads::Threads spdlog::spdlog PRIVATE OpenSSL::SSL)
pgtorii_library(ha ha pgtorii_config pgtorii_protocol pgtorii_runtime)
pgtorii_library(routing routing pgtorii_config pgtorii_protocol PRIVATE pg_query simdjson::simdjson re2)
pgtorii_library(core core pgtorii_config pgtorii_protocol pgtorii_runtime pgtorii_ha pgtorii_routing
  PRIVATE pgtorii_version ldap_headers ${CMAKE_DL_LIBS} pam)
# Part of core, but with its own translation unit and precompiled header.
pgtorii_library(session core/session pgtorii_core)
target_link_libraries(pgtorii_core PRIVATE pgtorii_session)
pgtorii_library(admin admin pgtorii_core pgtorii_config pgtorii_protocol pgtorii_runtime pgtorii_ha pgtorii_routing
  PRIVATE simdjson::simdjson Boost::url)

# The status page and the document of REST are part of the program.
file(GLOB status_page_files admin/rest/page/*)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS
  ${status_page_files} admin/rest/openapi.json)
file(READ admin/rest/page/status_page.html status_page)
foreach(part style.css elements.js head.js diagram.js plots.js tables.js main.js)
  file(READ admin/rest/page/${part} part_text)
  string(REPLACE "@${part}@" "${part_text}" status_page "${status_page}")
endforeach()
file(READ admin/rest/openapi.json api_document)
configure_file(admin/rest/embedded_files.cpp.in ${CMAKE_BINARY_DIR}/embedded_files.cpp @ONLY)
target_sources(pgtorii_admin PRIVATE ${CMAKE_BINARY_DIR}/embedded_files.cpp)

include(routing/catalog/queries.cmake)

foreach(name config protocol routing)
  pgtorii_compile_together(pgtorii_${name} core/base/precompiled.hpp)
endforeach()
foreach(name runtime ha core admin)
  pgtorii_compile_together(pgtorii_${name} core/runtime/control/precompiled.hpp)
endforeach()
pgtorii_compile_together(pgtorii_session core/session/precompiled.hpp)
foreach(name protocol routing runtime core session)
  pgtorii_profile(pgtorii_${name})
endforeach()
# In one translation unit, the stages would be inlined into serve_request() before its coroutine frame is laid out. The
# frame would hold all their variables, and be too large for frame_store.
set_source_files_properties(core/session/request_loop.cpp PROPERTIES UNITY_GROUP request_loop)
# It opens the namespace "route", whose names others of the folder have too.
set_source_files_properties(admin/route/route_verb.cpp PROPERTIES UNITY_GROUP route_verb)

add_executable(pgtorii core/main.cpp)
target_link_libraries(pgtorii PRIVATE pgtorii_admin)
# Called by these names it is that program of Pgpool-II's: admin/program_by_name.cpp knows them.
set(PGTORII_PROGRAMS pgpool pg_enc pg_md5 pcp_attach_node pcp_detach_node pcp_failover_history pcp_health_check_stats
  pcp_invalidate_query_cache pcp_log_rotate pcp_node_count pcp_node_info pcp_pause_failover pcp_pool_status
  pcp_proc_count pcp_proc_info pcp_promote_node pcp_recovery_node pcp_reload_config pcp_resume_failover pcp_stop_pgpool
  pcp_serve_alone pcp_watchdog_info)
foreach(name IN LISTS PGTORII_PROGRAMS)
  list(APPEND program_links COMMAND ${CMAKE_COMMAND} -E create_symlink pgtorii ${CMAKE_BINARY_DIR}/${name})
endforeach()
add_custom_command(TARGET pgtorii POST_BUILD ${program_links})
add_subdirectory(packaging)

# Micro-benchmark of the routing decision; bench/run measures the whole program.
add_executable(routing_bench EXCLUDE_FROM_ALL bench/routing_bench.cpp)
target_link_libraries(routing_bench PRIVATE pgtorii_routing pg_query)

if(PGTORII_TESTS)
  enable_testing()
  add_subdirectory(test)
endif()
