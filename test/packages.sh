# shellcheck shell=bash
# Sourced by quickstart, test/run and bench/run: installs what is missing of .packages.

package_list=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)/.packages

# 12 or 13 on those releases of Debian, otherwise "other".
system=$(
    # shellcheck source=/dev/null
    [ ! -r /etc/os-release ] || source /etc/os-release
    if [[ ${ID:-}-${VERSION_ID:-} == debian-1[23] ]]; then echo "$VERSION_ID"; else echo other; fi
)

# Prints the directory of PostgreSQL's server programs, if any: PGTORII_POSTGRES_BIN, the newest package's, or the one in PATH.
find_postgres() {
    local initdb
    initdb=$({ compgen -G '/usr/lib/postgresql/*/bin/initdb' || compgen -G '/usr/pgsql-*/bin/initdb' ||
        command -v initdb || true; } | sort -V | tail -n 1)
    echo "${PGTORII_POSTGRES_BIN:-${initdb%/*}}"
}

# list_packages SYSTEM PURPOSE...
list_packages() {
    local purpose major=17
    [ "$1" != 12 ] || major=15
    [[ ! $(find_postgres) =~ ^/usr/lib/postgresql/([0-9]+)/ ]] || major=${BASH_REMATCH[1]}
    for purpose in "${@:2}"; do
        awk -v p="$purpose" -v s="$1" '$1 == p ":" s || ($1 == p && s != "other") { for (i = 2; i <= NF; ++i) print $i }' \
            "$package_list"
    done | sed "s/MAJOR/$major/" | sort -u
}

# require_programs PURPOSE...: for other systems. CMake names a missing compiler and missing libraries later.
require_programs() {
    local name missing=() postgres
    postgres=$(find_postgres)
    for name in $(list_packages other "$@"); do
        PATH=$PATH:/usr/sbin${postgres:+:$postgres} command -v "$name" >/dev/null || missing+=("$name")
    done
    [ ${#missing[@]} -gt 0 ] || return 0
    echo "These programs are missing: ${missing[*]}" >&2
    echo "Packages are installed automatically only on Debian 12 and 13. Install the counterparts of these:" >&2
    list_packages 13 "$@" | grep -v '^debian-' | paste -sd ' ' | fold -sw 100 | sed 's/^/    /' >&2
    exit 1
}

# install_packages PURPOSE...: one line of output, or none when nothing is missing. Ends the script when it can't.
install_packages() {
    if [ "$system" = other ]; then
        require_programs "$@"
        return
    fi
    local name missing=()
    for name in $(list_packages "$system" "$@"); do
        [ "$(dpkg-query -W -f='${db:Status-Status}' "$name" 2>/dev/null)" = installed ] || missing+=("$name")
    done
    [ ${#missing[@]} -gt 0 ] || return 0
    local as_root=()
    if [ "$(id -u)" -ne 0 ]; then
        command -v sudo >/dev/null || {
            echo "These packages are missing, and only root can install them: ${missing[*]}" >&2
            exit 1
        }
        as_root=(sudo)
    fi
    echo "Installing ${#missing[@]} packages: ${missing[*]}"
    local log
    log=$(mktemp)
    if ! { "${as_root[@]}" apt-get -qq update &&
        "${as_root[@]}" env DEBIAN_FRONTEND=noninteractive apt-get -qq install -y --no-install-recommends "${missing[@]}"; } \
        >"$log" 2>&1; then
        tail -n 20 "$log" >&2
        echo "The packages could not be installed; see above." >&2
        exit 1
    fi
    rm -f "$log"
}
