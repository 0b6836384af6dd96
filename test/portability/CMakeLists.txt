# Other systems, compilers and processors. These tests download systems and compile, so all of them are long.
if(NOT PGTORII_SANITIZE)
  foreach(module installed speed debian13 arm64)
    set(name ${PGTORII_VARIANT}_long_portability_${module})
    add_test(NAME ${name} COMMAND /usr/bin/python3 -B ${PROJECT_SOURCE_DIR}/test/cluster/run.py
      --program $<TARGET_FILE:pgtorii> test_${module})
    set_tests_properties(${name} PROPERTIES LABELS long TIMEOUT 10800 SKIP_RETURN_CODE 77 RUN_SERIAL ON
      ENVIRONMENT "PYTHONPATH=${CMAKE_CURRENT_SOURCE_DIR}")
  endforeach()
endif()
