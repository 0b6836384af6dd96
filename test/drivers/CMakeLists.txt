# Client drivers: one test for each module. What drivers send does not depend on how pgtorii was built, so sanitizer builds,
# which are slow, leave them out. A module that has left out a driver counts as skipped.
if(NOT PGTORII_SANITIZE)
  file(GLOB modules CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} test_*.py)
  foreach(file IN LISTS modules)
    string(REGEX REPLACE "^test_(.*)\\.py$" "\\1" module ${file})
    set(name ${PGTORII_VARIANT}_drivers_${module})
    add_test(NAME ${name} COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/run.py
      --program $<TARGET_FILE:pgtorii> test_${module})
    set_tests_properties(${name} PROPERTIES LABELS drivers TIMEOUT 1800 SKIP_REGULAR_EXPRESSION " 0 failed, [1-9][0-9]* skipped"
      ENVIRONMENT "${PGTORII_TEST_ENVIRONMENT}" COST 200)  # they start first, or the longest would run alone at the end
  endforeach()
endif()
