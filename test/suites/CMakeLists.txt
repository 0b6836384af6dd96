# Third-party test suites in `test/run long`, one test per module. A module is skipped if its sources are unavailable.
if(NOT PGTORII_SANITIZE)
  file(GLOB modules CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} test_*.py)
  foreach(file IN LISTS modules)
    string(REGEX REPLACE "^test_(.*)\\.py$" "\\1" module ${file})
    set(name ${PGTORII_VARIANT}_long_suite_${module})
    add_test(NAME ${name} COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/run.py
      --program $<TARGET_FILE:pgtorii> test_${module})
    set_tests_properties(${name} PROPERTIES LABELS long TIMEOUT 7200 SKIP_REGULAR_EXPRESSION " 0 failed, [1-9][0-9]* skipped"
      ENVIRONMENT "${PGTORII_TEST_ENVIRONMENT}")
  endforeach()
endif()
