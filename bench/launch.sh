# shellcheck shell=bash
# Sourced by bench/run and bench/applications: installs packages and builds pgtorii.

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
# shellcheck source=../test/packages.sh
. "$root/test/packages.sh"

export PYTHONPATH="$root/test/support"  # whose harness starts the servers

build_program() {
    local tree="$root/build/release"
    [[ -f $tree/build.ninja ]] || (cd "$root" && cmake --preset release) >&2
    echo "bench/${0##*/}: building pgtorii in build/release" >&2
    cmake --build "$tree" --target pgtorii >&2
}

# prepare_benchmark PURPOSES ARGUMENT...: PURPOSES are those of .packages, and the arguments are the benchmark's.
prepare_benchmark() {
    local argument purposes skips_build=
    read -ra purposes <<<"$1"
    for argument in "${@:2}"; do
        case $argument in
            -h | --help) return ;;
            --without-pgtorii | --program | --program=*) skips_build=1 ;;
        esac
    done
    install_packages build "${purposes[@]}" >&2
    [[ $skips_build ]] || build_program
}
