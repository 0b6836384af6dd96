# The target pg_query. Debian 12's libpg_query has the grammar of PostgreSQL 15, so by default Debian 13's, with that of 17,
# is fetched into the build directory and linked statically. Any version from 15 to 18 is safe: a statement that the
# library cannot parse goes to the primary, and its effects are unknown.
option(PGTORII_FETCH_PG_QUERY "Fetch libpg_query 17 by apt; OFF: use the one that CMAKE_PREFIX_PATH or the system has" ON)

set(fetched ${CMAKE_BINARY_DIR}/libpg_query)
if(PGTORII_FETCH_PG_QUERY AND NOT EXISTS ${fetched}/usr)
  message(STATUS "Fetching libpg_query 17")
  execute_process(COMMAND ${CMAKE_CURRENT_LIST_DIR}/fetch_pg_query ${fetched}
    RESULT_VARIABLE failure ERROR_VARIABLE cause OUTPUT_QUIET)
  if(failure)
    message(FATAL_ERROR "Could not fetch libpg_query 17: ${cause}\n"
      "To use an installed libpg_query instead, configure with -DPGTORII_FETCH_PG_QUERY=OFF.")
  endif()
endif()

if(PGTORII_FETCH_PG_QUERY)
  set(pg_query_headers ${fetched}/usr/include)
  file(GLOB pg_query_library ${fetched}/usr/lib/*/libpg_query.a)
  include(GNUInstallDirs)
  install(FILES ${fetched}/usr/share/doc/libpg-query-dev/copyright DESTINATION ${CMAKE_INSTALL_DOCDIR}
    RENAME libpg_query.copyright)
else()
  find_path(pg_query_headers pg_query.h REQUIRED NO_CACHE)
  find_library(pg_query_library pg_query REQUIRED NO_CACHE)
endif()

add_library(pg_query INTERFACE)
target_include_directories(pg_query SYSTEM INTERFACE ${pg_query_headers})
target_link_libraries(pg_query INTERFACE ${pg_query_library} Threads::Threads)
