# The toolchain of the preset "arm64": clang, Debian 12's arm64 libraries in build/arm64-root, and qemu to run the result.
set(CMAKE_SYSTEM_NAME Linux)
set(CMAKE_SYSTEM_PROCESSOR aarch64)
set(debian_architecture arm64)

cmake_path(SET CMAKE_SYSROOT NORMALIZE ${CMAKE_CURRENT_LIST_DIR}/../build/arm64-root)
if(NOT EXISTS ${CMAKE_SYSROOT})
  execute_process(COMMAND ${CMAKE_CURRENT_LIST_DIR}/make_sysroot ${CMAKE_SYSROOT} COMMAND_ERROR_IS_FATAL ANY)
endif()
set(CMAKE_FIND_ROOT_PATH_MODE_PROGRAM NEVER)
foreach(kind LIBRARY INCLUDE PACKAGE)
  set(CMAKE_FIND_ROOT_PATH_MODE_${kind} ONLY)
endforeach()

set(CMAKE_C_COMPILER_TARGET aarch64-linux-gnu)
set(CMAKE_CXX_COMPILER_TARGET aarch64-linux-gnu)
find_program(CMAKE_STRIP aarch64-linux-gnu-strip REQUIRED)
find_program(qemu qemu-aarch64 REQUIRED)
# The default processor has pointer authentication and SVE, which are slow to emulate.
set(CMAKE_CROSSCOMPILING_EMULATOR ${qemu} -cpu neoverse-n1 -L ${CMAKE_SYSROOT})
