# PGTORII_VERSION, and the library pgtorii_version that holds it: the project's version, followed by the time (UTC) and the
# hash of the commit, as in 0.2.0+20270131120000.g1a2b3c4. dpkg and rpm sort these by time. Unlike a count of commits, the
# time is also known in a shallow clone and in the output of git archive, which fills in the next line.
set(commit "$Format:%ct %H$")

if(NOT commit MATCHES "^[0-9]" AND EXISTS ${PROJECT_SOURCE_DIR}/.git)
  # With --git-dir, root can also build in another user's clone.
  set(git git --git-dir=${PROJECT_SOURCE_DIR}/.git)
  execute_process(COMMAND ${git} log -1 --no-show-signature "--format=%ct %H" OUTPUT_VARIABLE commit)
  execute_process(COMMAND ${git} rev-parse --git-path logs/HEAD OUTPUT_VARIABLE reflog OUTPUT_STRIP_TRAILING_WHITESPACE)
  if(EXISTS "${reflog}")
    set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${reflog})
  endif()
endif()

if(commit MATCHES "^([0-9]+) (.......)")
  execute_process(COMMAND date --utc --date=@${CMAKE_MATCH_1} +%Y%m%d%H%M%S OUTPUT_VARIABLE commit_time
    OUTPUT_STRIP_TRAILING_WHITESPACE COMMAND_ERROR_IS_FATAL ANY)
  set(PGTORII_VERSION ${PROJECT_VERSION}+${commit_time}.g${CMAKE_MATCH_2})
else()
  set(PGTORII_VERSION ${PROJECT_VERSION})
  message(WARNING "The commit is unknown, so the version is plain ${PROJECT_VERSION}. Build from a clone or a git archive.")
endif()

# A library without link-time optimization, so that a new commit recompiles nothing else.
file(CONFIGURE OUTPUT version.cpp
  CONTENT "namespace pgtorii::core { extern const char* const pgtorii_version = \"${PGTORII_VERSION}\"; }\n")
add_library(pgtorii_version STATIC ${CMAKE_BINARY_DIR}/version.cpp)
