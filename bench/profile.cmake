# Profile-guided optimization. hot_paths.tar.xz has one file of GCC's counters for each translation unit; bench/train writes it.
set(PGTORII_PROFILE "" CACHE STRING "Profile of the hot paths: 'use' bench/hot_paths.tar.xz, or 'make' one (bench/train)")

if(PGTORII_PROFILE AND NOT CMAKE_CXX_COMPILER_ID STREQUAL GNU)
  message(STATUS "Building without the profile of the hot paths, which is for GCC")
elseif(PGTORII_PROFILE STREQUAL make)
  set(profile_options -fprofile-generate -fprofile-update=prefer-atomic)
elseif(PGTORII_PROFILE)
  set(profile ${CMAKE_CURRENT_LIST_DIR}/hot_paths.tar.xz)
  file(ARCHIVE_EXTRACT INPUT ${profile} DESTINATION ${CMAKE_BINARY_DIR})  # beside the objects, where GCC looks
  # No compiler tells that an object depends on the profile, so its hash makes the command another one.
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${profile})
  file(SHA256 ${profile} profile_hash)
  # A function that has changed since is optimized as if there were no profile.
  set(profile_options -fprofile-use -fprofile-correction -Wno-coverage-mismatch -Wno-missing-profile
    -DPGTORII_PROFILE_HASH=${profile_hash})
  # The hot paths cross libraries, so the program is optimized again when it is linked. The objects also have ordinary code,
  # for the tests, and for archivers without GCC's plugin.
  list(APPEND profile_options -flto -ffat-lto-objects)
  add_link_options(-flto=auto)
endif()

function(pgtorii_profile target)
  if(NOT profile_options)
    return()
  endif()
  target_compile_options(${target} PRIVATE ${profile_options})
  target_link_options(${target} INTERFACE $<$<STREQUAL:${PGTORII_PROFILE},make>:-fprofile-generate>)
  set(launcher ${PROJECT_SOURCE_DIR}/packaging/relative_paths ${PROJECT_SOURCE_DIR} ${CMAKE_CXX_COMPILER_LAUNCHER})
  set_target_properties(${target} PROPERTIES UNITY_BUILD_RELOCATABLE ON CXX_COMPILER_LAUNCHER "${launcher}")
endfunction()
