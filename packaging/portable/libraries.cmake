# The static libraries of the portable program. test/support/portability.py lists what it may need from the system.
set(Boost_USE_STATIC_LIBS ON)
pgtorii_find_library(re2 re2/re2.h libre2.a "RE2" libre2-dev re2-devel)
pgtorii_find_library(idn stringprep.h libidn.a "GNU Libidn" libidn-dev libidn-devel)

# Debian 12 has no archives of these three. Two are built from its source packages, and spdlog works from its headers.
pgtorii_fetch(bookworm fmtlib simdjson)
add_library(fmt STATIC ${fetched}/fmtlib/src/format.cc)
target_include_directories(fmt SYSTEM PUBLIC ${fetched}/fmtlib/include)
add_library(simdjson STATIC ${fetched}/simdjson/src/simdjson.cpp)
target_include_directories(simdjson SYSTEM PUBLIC ${fetched}/simdjson/include PRIVATE ${fetched}/simdjson/src)
foreach(name fmt simdjson)
  target_compile_definitions(${name} PRIVATE NDEBUG)
  target_compile_options(${name} PRIVATE -w)
  add_library(${name}::${name} ALIAS ${name})
endforeach()
find_path(spdlog_headers spdlog/spdlog.h NO_CACHE)
pgtorii_require(spdlog libspdlog-dev spdlog-devel spdlog_headers)
add_library(spdlog::spdlog INTERFACE IMPORTED)
target_compile_definitions(spdlog::spdlog INTERFACE SPDLOG_FMT_EXTERNAL)

# The tests are linked in the same way. No symbol is exported, so a PAM or NSS module gets the system's libraries.
add_library(glibc_compat STATIC ${CMAKE_CURRENT_LIST_DIR}/glibc_compat.c)
set_target_properties(glibc_compat PROPERTIES POSITION_INDEPENDENT_CODE ON)
link_libraries(glibc_compat)
add_link_options(LINKER:--undefined=_dl_find_object)  # the libraries that need it come later on the command line
add_link_options(-static-libstdc++ -static-libgcc LINKER:--exclude-libs,ALL)

set(libraries boost fmt spdlog simdjson re2 libidn)
set(packages libboost1.81-dev libfmt-dev libspdlog-dev libsimdjson-dev libre2-dev libidn-dev)
foreach(library package IN ZIP_LISTS libraries packages)
  set(copyright ${CMAKE_SYSROOT}/usr/share/doc/${package}/copyright)
  pgtorii_require("The copyright file of ${library}" ${package} "not needed" EXISTS ${copyright})
  if(EXISTS ${copyright})
    pgtorii_install_license(${library} ${copyright})
  endif()
endforeach()
pgtorii_install_license(gcc-runtime ${CMAKE_CURRENT_LIST_DIR}/gcc-runtime.license)
install(FILES ${CMAKE_CURRENT_LIST_DIR}/NOTICE DESTINATION ${CMAKE_INSTALL_DOCDIR}/licenses)
