# Makes the workspace of a command, prints its path, and then answers each order of `squall test` with an empty line:
#
#   watch GROUP   The command has started in this process group.
#   stop          Kill all its processes.
#
# The input ends when `squall` does, for whatever reason. The keeper then kills the processes and removes the workspace.

trap '' HUP INT PIPE TERM
PATH=/usr/bin:/bin:$PATH

# The path becomes a part of NODE_OPTIONS and PATH, in which spaces and colons are separators.
parent=$(cd "${TMPDIR:-/tmp}" && pwd -P)
case $parent in '' | *[!A-Za-z0-9_./+-]*) parent=$(cd /tmp && pwd -P) ;; esac
# The command's TMPDIR lies in the workspace, and the path of a Unix socket in it may have only about 100 bytes.
if [ "${#parent}" -gt 32 ] && [ -w /tmp ]; then parent=$(cd /tmp && pwd -P); fi
workspace=$(mktemp -d "$parent/squall.XXXXXX") || exit
mkdir "$workspace/plugins" "$workspace/bin" "$workspace/tmp"
: > "$workspace/plugins/groups"
echo "$workspace"

# A daemon has left the command's process group, but still has its environment.
marked_processes() {
    if [ -r /proc/self/environ ]; then
        grep -lF "SQUALL_WORKSPACE=$workspace" /proc/[0-9]*/environ | cut -d / -f 3
    else
        ps -xEww -o pid= -o command= | grep "[S]QUALL_WORKSPACE=$workspace" | awk '{ print $1 }'
    fi
}

stop() {
    [ -n "$group" ] || return
    kill -s KILL -- "-$group"
    group=
    # The plugins list the groups of the current run.
    for leader in $(cat "$workspace/plugins/groups"); do kill -s KILL -- "-$leader"; done
    : > "$workspace/plugins/groups"
    # A process may fork between the search and the signal.
    for _ in 1 2 3 4 5; do
        processes=$(marked_processes)
        [ -n "$processes" ] || break
        for process in $processes; do
            kill -s KILL -- "-$process"
            kill -s KILL "$process"
        done
    done
}

group=
while read -r order number; do
    case $order in
        watch) group=$number ;;
        stop) stop ;;
    esac
    echo
done
stop
rm -rf "$workspace"
