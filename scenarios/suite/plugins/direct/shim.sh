#!/bin/sh
# Stands for an interpreter at the front of PATH. It puts back the variables that load the plugins, which a wrapper such as
# `NODE_OPTIONS=--no-warnings jest` has replaced, and starts the real interpreter.

# Takes the name of a variable, its separator if it is a list, and the value that it has to have.
restore() {
    eval "squall_own=\${$1-} squall_is_set=\${$1+yes}"
    if [ -z "$2" ]; then
        [ -n "$squall_is_set" ] || export "$1=$3"
    else
        case $squall_own in *"$3"*) ;; *) export "$1=$3${squall_own:+$2$squall_own}" ;; esac
    fi
}

squall_shims=${0%/*}
. "$squall_shims/../plugins/variables.sh"

# The shims leave PATH, or one of pyenv could lead back to this one. The plugins add them again for child processes.
PATH=:$PATH:
while case $PATH in *":$squall_shims:"*) true ;; *) false ;; esac do
    PATH=${PATH%%":$squall_shims:"*}:${PATH#*":$squall_shims:"}
done
PATH=${PATH#:}
PATH=${PATH%:}

# The servers of Redis have a shim too, for the reason that `is_daemon.sh` gives.
case ${0##*/} in *-server)
    if /bin/sh "$squall_shims/../plugins/is_daemon.sh" "$@"; then set -- "$@" --set-proc-title no; fi ;;
esac
exec "${0##*/}" "$@"
