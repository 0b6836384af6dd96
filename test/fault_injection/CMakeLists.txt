# Schedules of faults against real servers: fixed seeds for every change, fresh ones in the long run.
set(faults /usr/bin/python3 -B ${PROJECT_SOURCE_DIR}/test/faults)
set(options --program $<TARGET_FILE:pgtorii> --keep ${CMAKE_CURRENT_BINARY_DIR}/failures)

# Chosen to cover the kinds of cluster. A change to schedule.py gives them other schedules: choose again.
foreach(seed 7 12 13 43)
  add_test(NAME ${PGTORII_VARIANT}_cluster_faults_${seed} COMMAND ${faults} ${options} --verbose --seed ${seed})
  set_tests_properties(${PGTORII_VARIANT}_cluster_faults_${seed} PROPERTIES LABELS "cluster;extended" COST 50 TIMEOUT 900
    ENVIRONMENT "${PGTORII_TEST_ENVIRONMENT}")
endforeach()

# One round of each kind.
add_test(NAME ${PGTORII_VARIANT}_cluster_faults_heal COMMAND ${faults} ${options} --verbose --heal 4 --seed 5)
set_tests_properties(${PGTORII_VARIANT}_cluster_faults_heal PROPERTIES LABELS "cluster;extended" COST 50 TIMEOUT 900
  ENVIRONMENT "${PGTORII_TEST_ENVIRONMENT}")

if(NOT PGTORII_SANITIZE)
  add_test(NAME ${PGTORII_VARIANT}_unit_faults_checker COMMAND ${faults} --self-test)
  set_tests_properties(${PGTORII_VARIANT}_unit_faults_checker PROPERTIES LABELS unit TIMEOUT 60)
  add_test(NAME ${PGTORII_VARIANT}_long_faults COMMAND ${faults} ${options} --count 200 --jobs 8)
  add_test(NAME ${PGTORII_VARIANT}_long_faults_heal COMMAND ${faults} ${options} --heal 50 --seed 5 6 --count 1)
  add_test(NAME ${PGTORII_VARIANT}_long_faults_site COMMAND ${faults} ${options} --site --count 200 --jobs 12)
  set_tests_properties(${PGTORII_VARIANT}_long_faults ${PGTORII_VARIANT}_long_faults_heal ${PGTORII_VARIANT}_long_faults_site
    PROPERTIES LABELS long TIMEOUT 7200 PROCESSORS 2
    ENVIRONMENT "${PGTORII_TEST_ENVIRONMENT}")
endif()
