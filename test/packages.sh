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
        awk -v p="$purpose" -v s="$1" '$1 == p ":" s || ($1 == p && s ~ /^[0-9]/) { for (i = 2; i <= NF; ++i) print $i }' \
            "$package_list"
    done | sed "s/MAJOR/$major/" | sort -u
}

# require_programs PURPOSE...: for other systems. CMake names a missing compiler and missing libraries later.
require_programs() {
    local name missing=() postgres known
    postgres=$(find_postgres)
    for name in $(list_packages other "$@"); do
        PATH=$PATH:/usr/sbin${postgres:+:$postgres} command -v "$name" >/dev/null || missing+=("$name")
    done
    [ ${#missing[@]} -gt 0 ] || return 0
    echo "These programs are missing: ${missing[*]}" >&2
    echo "Packages are installed automatically only on Debian 12 and 13. These provide all programs and libraries:" >&2
    for known in Ubuntu Fedora; do
        echo "  $known:"
        list_packages "${known,}" "$@" | paste -sd ' ' | fold -sw 100 | sed 's/^/    /'
    done >&2
    exit 1
}

as_root() { if [ "$(id -u)" -eq 0 ]; then "$@"; else sudo "$@"; fi; }

# Prints the files that make services start at boot: systemd's links, those of init scripts, and PostgreSQL's clusters.
list_boot_entries() {
    local pattern
    for pattern in '/etc/systemd/system/multi-user.target.wants/*.service' '/etc/rc2.d/S*' '/etc/postgresql/*/*/start.conf'; do
        compgen -G "$pattern" || true
    done | sed -E 's|^/etc/rc2.d/S[0-9]+|/etc/init.d/|' | sort
}

# disable_new_services ENTRIES: Debian starts and enables the services of a package, but the tests start their own servers.
# ENTRIES is the earlier output of list_boot_entries. Those services are left alone.
disable_new_services() {
    local entry name major names=()
    for entry in $(comm -13 <(echo "$1") <(list_boot_entries)); do
        name=$(basename "$entry" .service)
        case $entry in
            */start.conf)
                IFS=/ read -r _ _ _ major name _ <<<"$entry"
                ! as_root pg_ctlcluster "$major" "$name" status || as_root pg_ctlcluster "$major" "$name" stop
                as_root sed -i 's/^auto$/manual/' "$entry"
                name=postgresql@$major-$name
                ;;
            *.service)
                [ ! -d /run/systemd/system ] || as_root systemctl stop "$name"
                as_root rm -f "$entry"
                ;;
            *)
                as_root invoke-rc.d --quiet "$name" stop || echo "Could not stop the service $name." >&2
                as_root update-rc.d "$name" disable 2>&1
                ;;
        esac >/dev/null
        names+=("$name")
    done
    [ ${#names[@]} -eq 0 ] || echo "Stopped and disabled the new services: $(printf '%s\n' "${names[@]}" | sort -u | paste -sd ' ')"
}

# Debian's own compiler and CMake are too old, so they are not in .packages.
require_toolchain() {
    local version
    version=$(cmake --version 2>/dev/null | sed -n 's/^cmake version //p' || true)
    command -v "${CXX:-c++}" >/dev/null && dpkg --compare-versions "${version:-0}" ge 4.4 && return
    echo 'pgtorii needs GCC 16 and CMake 4.4; see "Building from source" in docs/installing.md.' >&2
    exit 1
}

# install_packages PURPOSE...: no output when nothing is missing. Ends the script when it can't.
install_packages() {
    if [ "$system" = other ]; then
        require_programs "$@"
        return
    fi
    [[ " $* " != *" build "* ]] || require_toolchain
    local name missing=()
    for name in $(list_packages "$system" "$@"); do
        [ "$(dpkg-query -W -f='${db:Status-Status}' "$name" 2>/dev/null)" = installed ] || missing+=("$name")
    done
    [ ${#missing[@]} -gt 0 ] || return 0
    if [ "$(id -u)" -ne 0 ] && ! command -v sudo >/dev/null; then
        echo "These packages are missing, and only root can install them: ${missing[*]}" >&2
        exit 1
    fi
    echo "Installing ${#missing[@]} packages: ${missing[*]}"
    (
        log=$(mktemp)
        boot_entries=$(list_boot_entries)
        trap 'rm -f "$log"; disable_new_services "$boot_entries"' EXIT  # also after a failure or Ctrl-C
        if ! { as_root apt-get -qq update &&
            as_root env DEBIAN_FRONTEND=noninteractive apt-get -qq install -y --no-install-recommends "${missing[@]}"; } \
            >"$log" 2>&1; then
            tail -n 20 "$log" >&2
            echo "The packages could not be installed; see above." >&2
            exit 1
        fi
    ) || exit
}
