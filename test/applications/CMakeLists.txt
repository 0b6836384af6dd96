# Applications from npm, in `test/run long`. Without node, npm or its registry, the test is skipped.
# It runs alone, because a slow transaction costs more statements (defer_begin).
if(NOT PGTORII_SANITIZE)
  add_test(NAME ${PGTORII_VARIANT}_long_applications COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/run.py
    --program $<TARGET_FILE:pgtorii>)
  set_tests_properties(${PGTORII_VARIANT}_long_applications PROPERTIES LABELS long TIMEOUT 3600 SKIP_RETURN_CODE 77
    RUN_SERIAL ON ENVIRONMENT "${PGTORII_TEST_ENVIRONMENT}")
endif()
