# The target pg_query. Its version decides which statements can be routed, so one release is pinned and linked statically.
# An installed version from 15 to 18 is safe, too: a statement that the library cannot parse goes to the primary, and its
# effects are unknown.
set(pg_query_version 17-6.1.0)
set(pg_query_sha256 a3dc0e4084a23da35128d4e9809ff27241c29a44fde74ba40a378b33d2cdefe2)
set(pg_query_url https://github.com/pganalyze/libpg_query/archive/refs/tags/${pg_query_version}.tar.gz)

function(pgtorii_download_pg_query archive)
  # Debian has the same file, and many build hosts can reach only their mirror.
  execute_process(COMMAND apt-get indextargets --format "$(REPO_URI)" "Label: Debian" "Component: main"
    "Identifier: Packages" OUTPUT_VARIABLE mirrors ERROR_QUIET)
  set(urls ${pg_query_url})
  if(mirrors MATCHES "^(https?://[^\n]+)")
    list(PREPEND urls ${CMAKE_MATCH_1}pool/main/libp/libpg-query/libpg-query_${pg_query_version}.orig.tar.gz)
  endif()
  message(STATUS "Fetching libpg_query ${pg_query_version}")
  foreach(url IN LISTS urls)
    file(DOWNLOAD ${url} ${archive} STATUS status INACTIVITY_TIMEOUT 30 TLS_VERIFY ON)
    list(POP_FRONT status failure)
    if(NOT failure)
      return()
    endif()
    string(APPEND causes "  ${url}: ${status}\n")
  endforeach()
  message(FATAL_ERROR "Could not download libpg_query:\n${causes}"
    "Configure with -DPGTORII_PG_QUERY_ARCHIVE=FILE to use a copy of that archive, or with "
    "-DPGTORII_FETCH_PG_QUERY=OFF to use an installed library.")
endfunction()

function(pgtorii_unpack_pg_query directory)
  set(archive ${PGTORII_PG_QUERY_ARCHIVE})
  if(NOT archive)
    set(archive ${directory}.tar.gz)
    pgtorii_download_pg_query(${archive})
  elseif(NOT EXISTS ${archive} OR IS_DIRECTORY ${archive})
    message(FATAL_ERROR "PGTORII_PG_QUERY_ARCHIVE is not a file:\n  ${archive}\nIt must be a copy of ${pg_query_url}")
  endif()
  file(SHA256 ${archive} actual)
  if(NOT actual STREQUAL pg_query_sha256)
    message(FATAL_ERROR "The archive of libpg_query has the wrong SHA-256 checksum:\n  file:     ${archive}\n"
      "  actual:   ${actual}\n  expected: ${pg_query_sha256}\nIt must be a copy of ${pg_query_url}")
  endif()
  # The directory appears only when it is complete.
  file(ARCHIVE_EXTRACT INPUT ${archive} DESTINATION ${directory}.new)
  file(RENAME ${directory}.new/libpg_query-${pg_query_version} ${directory})
  file(REMOVE_RECURSE ${directory}.new ${directory}.tar.gz)
endfunction()

function(pgtorii_build_pg_query)
  set(top ${fetched}/libpg_query-${pg_query_version})
  if(NOT EXISTS ${top})
    pgtorii_unpack_pg_query(${top})
  endif()
  file(GLOB sources ${top}/src/*.c ${top}/src/postgres/*.c ${top}/vendor/*/*.c ${top}/protobuf/*.c)
  list(FILTER sources EXCLUDE REGEX "(deparse|readfuncs_protobuf)\\.c$")
  add_library(pg_query STATIC ${sources})
  set_target_properties(pg_query PROPERTIES UNITY_BUILD OFF C_STANDARD 11)
  target_include_directories(pg_query SYSTEM PUBLIC ${top})
  target_include_directories(pg_query PRIVATE ${top}/vendor ${top}/src/include ${top}/src/postgres/include)
  target_compile_options(pg_query PRIVATE -w -fno-strict-aliasing -fwrapv)
  target_link_libraries(pg_query PUBLIC Threads::Threads)
  # The parser refers to these large files, but pgtorii reads JSON, and rarely copies or compares a tree.
  list(FILTER sources INCLUDE REGEX "(protobuf|protobuf-c|pb-c|copyfuncs|equalfuncs)\\.c$")
  set_source_files_properties(${sources} PROPERTIES COMPILE_OPTIONS -O0)

  # The archive lacks PostgreSQL's license, and has those of other bundled code only in comments.
  file(READ ${top}/LICENSE licenses)
  foreach(source vendor/protobuf-c/protobuf-c.c vendor/xxhash/xxhash.c src/postgres/src_port_snprintf.c)
    file(READ ${top}/${source} text)
    string(REGEX MATCH " \\* Copyright[^\n]*\n( \\*( [^\n]*)?\n)+" text "${text}")
    string(APPEND licenses "\n${source}:\n${text}")
  endforeach()
  file(READ ${PROJECT_SOURCE_DIR}/packaging/postgresql.license text)
  file(WRITE ${top}.license "${licenses}\n${text}")
  pgtorii_install_license(libpg_query ${top}.license)
endfunction()
