# usage: sh vet.sh PORT PROGRAM [ARGUMENT...]
#
# Decides whether a program may start although a real server listens at PORT. Only Python and Node.js load the plugins that
# keep a process away from it. They in turn ask here for each program that they start. The reason for a refusal goes into
# the file `refusal`, which ends the whole run.
#
# PORT may also be "? PORT...", for ports that were free when the run began. Any program may start if they still are.

set -f
plugins=${0%/*}
port=$1
shift

# Asks the system, and contacts nobody.
is_listening() (
    PATH=/usr/bin:/bin:/usr/sbin:$PATH
    if [ -r /proc/net/tcp ]; then
        grep -qs ":$(printf %04X "$1") 0*:0000 0A" /proc/net/tcp /proc/net/tcp6
    else
        netstat -an | grep -q "[.:]$1 .*LISTEN"
    fi
)

refuse() {
    case $port in \?*)
        for port in ${port#?} ''; do
            [ -n "$port" ] || exit 0
            if is_listening "$port"; then break; fi
        done ;;
    esac
    printf '%s' "a real server listens at port $port, and the direct mode cannot keep \`$1\` away from it, because $2. \
Stop that server for this run, since the tests do not need it, or do without that command" > "$plugins/refusal"
    exit 1
}

# Only simple commands are understood, which `&&` and `|` may join.
vet_line() {
    rest=$1
    while :; do
        part=${rest%%&&*}
        # A bar may also be text between single quotes, so it ends a command only if none comes before it.
        case ${part%%|*} in "$part" | *\'*) ;; *)
            (vet_line "${part%%|*}") || exit
            rest=${rest#*|}
            continue ;;
        esac
        # What stands in single quotes is plain text, unless double quotes or a backslash take away their meaning.
        bare=$part
        case $part in *[\"\\\#]*) ;; *)
            while case $bare in *\'*\'*) true ;; *) false ;; esac do bare=${bare%%\'*}${bare#*\'*\'}; done ;;
        esac
        case $bare in *[!A-Za-z0-9_./:=,@%+*\'\"\ -]*) refuse "$1" "it is more than a simple command" ;; esac
        (eval "set -- $part") 2> /dev/null || refuse "$1" "it is more than a simple command"
        eval "vet $part"
        [ "$part" != "$rest" ] || break
        rest=${rest#*&&}
    done
}

vet_python_options() {
    while [ $# -gt 0 ]; do
        case $1 in
            -W | -X) shift ;;
            -[WX]?*) ;;
            -[cm]* | [!-]*) return ;;
            -*[EIS]*) refuse "python $1" "that option turns the plugins off" ;;
        esac
        [ $# -eq 0 ] || shift
    done
}

vet() {
    replaced=
    while :; do
        case ${1-} in
            PATH=*) refuse "$1" "it hides which program starts" ;;
            PYTHONPATH=* | NODE_OPTIONS=*) replaced=$1 ;;
            [A-Za-z_]*=* | env | /usr/bin/env | exec) ;;
            -*) refuse "env $1" "it may drop the variables that load the plugins" ;;
            *) break ;;
        esac
        shift
    done
    [ $# -gt 0 ] || return 0
    name=${1##*/}
    case $name in
        cd) cd "${2-}" 2> /dev/null || refuse "$*" "there is no such folder"; return ;;
        # Test runners and the standard libraries start these, and none of them is a client of Redis.
        cat | cp | echo | esbuild | file | find | gcc | getconf | git | hg | ld | ldconfig | ldd | ls | mkdir | objdump | \
            redis-server | rm | sl | sleep | sw_vers | sysctl | true | uname | valkey-server | watchman | which) return ;;
        # vitest counts the cores with a pipeline of these.
        cut | egrep | grep | head | lscpu | nproc | sort | tail | tr | uniq | wc) return ;;
        # The package sass-embedded brings its compiler along.
        dart | sass) case $1 in */dart-sass/src/dart | */dart-sass/sass) return ;; esac ;;
        # Python's `uuid1` asks these for the address of a network card.
        arp | ifconfig | netstat) return ;;
        ip) [ "${2-}" != link ] || return 0 ;;
    esac
    case $1 in *\**) refuse "$1" "it hides which program starts" ;; esac
    # A program that does not exist fails by itself.
    program=$(command -v "$1") || return 0
    first_line=
    [ ! -f "$program" ] || read -r first_line < "$program"
    if [ -n "$replaced" ]; then
        case $first_line in '#!/usr/bin/env '*) program=$(command -v "${first_line#* }") ;; esac
        [ "${program%/*}" = "${plugins%/*}/bin" ] || refuse "$replaced $1" "it would not load the plugins"
    fi
    shift
    case "$name ${1-}" in
        'sh -c' | 'bash -c' | 'dash -c') (vet_line "${2-}") || exit ;;
        'uv run' | 'poetry run' | 'pipenv run' | 'pdm run')
            shift
            # The program may exist only in the environment of that tool, so only its name can tell.
            case ${1-} in
                pytest) ;;
                python | python3) shift; vet_python_options "$@" ;;
                *) refuse "$name run ${1-}" "it starts neither python nor pytest" ;;
            esac ;;
        [Pp]ython\ * | python[0-9]*) vet_python_options "$@" ;;
        # Managers of versions and packages put scripts of their own in the place of these.
        node\ * | npm\ * | npx\ * | pytest\ * | tox\ * | jest\ * | mocha\ * | vitest\ *) ;;
        *) case $first_line in
            '#!'*python* | '#!'*node) ;;
            *) refuse "$name" "it is neither Python nor Node.js" ;;
        esac ;;
    esac
    case $first_line in '#!'*python*\ -*) vet_python_options "-${first_line##* -}" ;; esac
}

vet "$@"
exit 0
