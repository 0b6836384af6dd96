# Finds the libraries, and names all missing ones at once.
include(GNUInstallDirs)

cmake_host_system_information(RESULT system QUERY DISTRIB_INFO)
string(COMPARE EQUAL "${system_ID}" debian is_debian)
option(PGTORII_FETCH_PG_QUERY "Build the pinned libpg_query; OFF: use the one that CMAKE_PREFIX_PATH or the system has" ON)
set(PGTORII_PG_QUERY_ARCHIVE "" CACHE FILEPATH "A copy of the pinned release archive of libpg_query, in place of its download")
set(PGTORII_PORTABLE OFF CACHE STRING "Link all but glibc, OpenSSL and PAM statically: ON, OFF, or AUTO for where possible")

# The headers and archives of later systems refer to symbols that glibc 2.34 lacks.
set(is_portable OFF)
if(PGTORII_PORTABLE STREQUAL AUTO AND PGTORII_PG_QUERY_ARCHIVE)
  message(STATUS "Linking shared libraries, because the portable program would need downloads")
elseif(PGTORII_PORTABLE AND is_debian AND system_VERSION_ID EQUAL 12 AND PGTORII_FETCH_PG_QUERY)
  set(is_portable ON)
elseif(PGTORII_PORTABLE AND NOT PGTORII_PORTABLE STREQUAL AUTO)
  message(FATAL_ERROR "PGTORII_PORTABLE needs Debian 12 and PGTORII_FETCH_PG_QUERY.")
endif()

if(NOT debian_architecture)  # a toolchain file may set it
  execute_process(COMMAND dpkg --print-architecture OUTPUT_VARIABLE debian_architecture OUTPUT_STRIP_TRAILING_WHITESPACE)
endif()

# Unpacks Debian source packages into ${fetched}/PACKAGE, unless that has been done.
set(fetched ${CMAKE_BINARY_DIR}/fetched)
function(pgtorii_fetch suite)
  list(GET ARGN -1 last)
  if(EXISTS ${fetched}/${last})
    return()
  endif()
  list(JOIN ARGN ", " names)
  message(STATUS "Fetching ${names}")
  execute_process(COMMAND ${PROJECT_SOURCE_DIR}/packaging/fetch_debian ${fetched} ${suite} ${ARGN}
    RESULT_VARIABLE failure ERROR_VARIABLE cause OUTPUT_QUIET)
  if(failure)
    message(FATAL_ERROR "Could not fetch ${names}: ${cause}\n"
      "To use the installed libraries, configure with -DPGTORII_PORTABLE=OFF.")
  endif()
endfunction()

# Installs a Debian copyright file, and the license texts that it refers to, which other systems lack.
function(pgtorii_install_license library copyright)
  file(READ ${copyright} text)
  string(REGEX MATCHALL "/usr/share/common-licenses/[A-Za-z0-9.-]*[A-Za-z0-9]" references "${text}")
  list(REMOVE_DUPLICATES references)
  foreach(reference IN LISTS references)
    file(REAL_PATH ${reference} license)
    cmake_path(GET reference FILENAME name)
    install(FILES ${license} DESTINATION ${CMAKE_INSTALL_DOCDIR}/licenses/common-licenses RENAME ${name})
  endforeach()
  install(FILES ${copyright} DESTINATION ${CMAKE_INSTALL_DOCDIR}/licenses RENAME ${library})
endfunction()

set(missing "")
# The remaining arguments are the condition. `debian` and `fedora` name the packages that satisfy it.
macro(pgtorii_require description debian fedora)
  if(NOT (${ARGN}))
    string(APPEND missing "  ${description} (Debian, Ubuntu: ${debian}; Fedora: ${fedora})\n")
  endif()
endmacro()

set(compiler_version_min 16)
if(CMAKE_CXX_COMPILER_ID STREQUAL Clang)
  set(compiler_version_min 22)
endif()
if(CMAKE_CXX_COMPILER_VERSION VERSION_LESS compiler_version_min)
  message(FATAL_ERROR "pgtorii needs GCC 16 or later, but ${CMAKE_CXX_COMPILER} has version ${CMAKE_CXX_COMPILER_VERSION}. "
    "Delete ${CMAKE_BINARY_DIR}, and see \"Building from source\" in docs/installing.md.")
endif()

# A compiler that is not the system's has a newer libstdc++ than the one that the program would find.
execute_process(COMMAND ${CMAKE_CXX_COMPILER} -print-file-name=libstdc++.so OUTPUT_VARIABLE standard_library
  OUTPUT_STRIP_TRAILING_WHITESPACE)
file(REAL_PATH ${standard_library} standard_library)
if(NOT standard_library MATCHES "^/usr/lib" AND NOT PGTORII_SANITIZE)
  add_link_options(-static-libstdc++)
endif()

# A target for a library that not every system has CMake or pkg-config files for.
macro(pgtorii_find_library target header file description debian fedora)
  find_path(${target}_headers ${header} NO_CACHE)
  find_library(${target}_file ${file} NO_CACHE)
  pgtorii_require("${description}" ${debian} ${fedora} ${target}_headers AND ${target}_file)
  add_library(${target} INTERFACE IMPORTED)
  target_include_directories(${target} INTERFACE ${${target}_headers})
  target_link_libraries(${target} INTERFACE ${${target}_file})
endmacro()

find_package(Threads REQUIRED)
find_package(OpenSSL 3 QUIET)
pgtorii_require("OpenSSL 3" libssl-dev openssl-devel OpenSSL_FOUND)
pgtorii_find_library(pam security/pam_appl.h pam "Linux-PAM 1.4 or later" libpam0g-dev pam-devel)

find_path(ldap_directory ldap.h NO_CACHE)  # the library is loaded at run time
pgtorii_require("OpenLDAP" libldap-dev openldap-devel ldap_directory)
add_library(ldap_headers INTERFACE IMPORTED)
target_include_directories(ldap_headers INTERFACE ${ldap_directory})

if(is_portable)
  include(${CMAKE_CURRENT_LIST_DIR}/portable/libraries.cmake)
else()
  foreach(name fmt spdlog simdjson)
    find_package(${name} QUIET)
    pgtorii_require(${name} lib${name}-dev ${name}-devel ${name}_FOUND)
  endforeach()
  pgtorii_find_library(idn stringprep.h idn "GNU Libidn" libidn-dev libidn-devel)
  # Not by pkg-config, which takes a minute for the dependencies of Debian 13's RE2.
  find_package(re2 QUIET CONFIG)
  if(re2_FOUND)
    add_library(re2 ALIAS re2::re2)
  else()
    pgtorii_find_library(re2 re2/re2.h re2 RE2 libre2-dev re2-devel)
  endif()
endif()

find_package(Boost 1.81 QUIET CONFIG COMPONENTS url)
set(boost_packages "libboost-dev libboost-url-dev")
if(is_debian AND system_VERSION_ID EQUAL 12)
  set(boost_packages "libboost1.81-dev libboost-url1.81-dev")
endif()
pgtorii_require("Boost 1.81 or later, with Boost.URL" ${boost_packages} boost-devel Boost_FOUND)
if(NOT PGTORII_FETCH_PG_QUERY)
  pgtorii_find_library(pg_query pg_query.h pg_query "libpg_query 15 or later, unless PGTORII_FETCH_PG_QUERY is ON"
    libpg-query-dev libpg_query-devel)
  target_link_libraries(pg_query INTERFACE Threads::Threads)
endif()
if(PGTORII_TESTS)
  find_package(Catch2 QUIET)
  pgtorii_require("Catch2 2.13 or later, unless you configure with -DPGTORII_TESTS=OFF" catch2 catch-devel
    Catch2_VERSION VERSION_GREATER_EQUAL 2.13)
endif()

if(missing)
  message(FATAL_ERROR "These tools and libraries are missing:\n${missing}")
endif()

if(PGTORII_FETCH_PG_QUERY)
  include(${PROJECT_SOURCE_DIR}/routing/pg_query.cmake)
  pgtorii_build_pg_query()
endif()
