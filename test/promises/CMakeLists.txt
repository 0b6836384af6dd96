# The cluster tests of earlier releases against today's program, in `test/run long`. run.py runs several modules at once.
if(NOT PGTORII_SANITIZE)
  add_test(NAME ${PGTORII_VARIANT}_long_promises COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/run.py
    --program $<TARGET_FILE:pgtorii> --heap-meter $<TARGET_FILE:heap_meter>)
  set_tests_properties(${PGTORII_VARIANT}_long_promises PROPERTIES LABELS long RUN_SERIAL ON TIMEOUT 14400
    SKIP_RETURN_CODE 77 ENVIRONMENT "${PGTORII_TEST_ENVIRONMENT}")
  add_test(NAME ${PGTORII_VARIANT}_checks_promises COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/self_test.py)
  set_tests_properties(${PGTORII_VARIANT}_checks_promises PROPERTIES LABELS checks TIMEOUT 300)
endif()
