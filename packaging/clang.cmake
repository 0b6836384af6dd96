# The toolchain of the sanitizers, the fuzz targets and the cross build: clang, with the standard library of g++.
set(CMAKE_C_COMPILER clang-22)
set(CMAKE_CXX_COMPILER clang++-22)
if(NOT gcc_directory)
  execute_process(COMMAND g++ -print-file-name= OUTPUT_VARIABLE gcc_directory OUTPUT_STRIP_TRAILING_WHITESPACE
    COMMAND_ERROR_IS_FATAL ANY)
endif()
set(CMAKE_C_FLAGS_INIT --gcc-install-dir=${gcc_directory})
set(CMAKE_CXX_FLAGS_INIT --gcc-install-dir=${gcc_directory})
set(CMAKE_LINKER_TYPE LLD)
