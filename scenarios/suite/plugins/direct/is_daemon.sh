# usage: sh is_daemon.sh [ARGUMENT...]
#
# Succeeds if a redis-server with these arguments becomes a daemon. The first one may be its configuration file.
#
# A daemon leaves its process group, so the keeper can find it only by its environment. Redis overwrites that with its
# title, so whoever starts such a server adds `--set-proc-title no`.

PATH=/usr/bin:/bin:$PATH
{ echo "$*"; [ ! -f "${1-}" ] || cat "$1"; } | grep -Eqi "daemonize +[\"']?yes"
