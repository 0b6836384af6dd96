# shellcheck shell=bash
# Sourced by quickstart and test/run: configures and builds, from the top of the checkout.

# configure NAME OPTION...: configures build/NAME, and shows CMake's output only if it fails.
# CMAKE_OPTIONS may hold further options, separated by spaces.
configure() {
    local output more
    read -ra more <<<"${CMAKE_OPTIONS:-}"
    output=$(cmake -B "build/$1" "${@:2}" "${more[@]}" 2>&1) && return
    grep -A 100 -m 1 '^CMake Error' <<<"$output" >&2 || echo "$output" >&2
    return 1
}

# compile NAME TARGET...: builds in build/NAME, and shows the progress.
# The compiler is faster with transparent huge pages, which many systems provide only if malloc asks for them.
compile() {
    GLIBC_TUNABLES=${GLIBC_TUNABLES:-glibc.malloc.hugetlb=1} NINJA_STATUS='[%f/%t, %e s] ' \
        cmake --build "build/$1" --target "${@:2}" -j "$(nproc)"
}
