# The target pg_query. Debian 12's libpg_query has the grammar of PostgreSQL 15, so by default Debian 13's, with that of 17,
# is fetched into the build directory and linked statically. Any version from 15 to 18 is safe: a statement that the
# library cannot parse goes to the primary, and its effects are unknown.
if(PGTORII_FETCH_PG_QUERY)
  pgtorii_fetch(trixie ${debian_architecture} libpg-query-dev)
  set(pg_query_headers ${fetched}/libpg-query-dev/usr/include)
  file(GLOB pg_query_library ${fetched}/libpg-query-dev/usr/lib/*/libpg_query.a)
  pgtorii_install_license(libpg_query ${fetched}/libpg-query-dev/usr/share/doc/libpg-query-dev/copyright)
else()
  find_path(pg_query_headers pg_query.h NO_CACHE)
  find_library(pg_query_library pg_query NO_CACHE)
  pgtorii_require("libpg_query 15 or later" pg_query_headers AND pg_query_library)
endif()

add_library(pg_query INTERFACE)
target_include_directories(pg_query SYSTEM INTERFACE ${pg_query_headers})
target_link_libraries(pg_query INTERFACE ${pg_query_library} Threads::Threads)
