//! The pages of `--help`.

pub const SERVER: &str = "\
Squall, a Redis-compatible server.

Usage: squall-server [FILE | -] [--PARAMETER VALUE ...]

  FILE                 a configuration file in redis.conf's syntax
  -                    the same, read from standard input
  --PARAMETER VALUE    any parameter of that file; it wins over the file
  --threads N|auto     serves clients and runs heavy requests on N threads; auto follows the CPU limit

  status [HOST:PORT]   how a running server is, and what is wrong with it; status --help tells more
  --check FILE         all faults of a configuration, with its directories, certificates and ports
  --check-certificate client|server CERTIFICATE FILE
                       whether a server with that configuration accepts a peer's certificate, and why not

  --sentinel FILE      a Sentinel instead of a server, with a sentinel.conf; also if the program is started under the
                       name redis-sentinel, valkey-sentinel or squall-sentinel

  --check-rdb FILE     whether an RDB file is whole, then exit
  --check-aof [--fix] FILE|MANIFEST
                       the same for an append-only file, by its manifest or one by one; --fix cuts off
                       what can't be loaded at its end, which may be acknowledged writes, and keeps that beside it

  --backup TARGET      copies the data of a server, while it runs, to a folder or to s3://, gs:// or az://; FILE or
                       --dir DIR tells which server; --keep 7 or 30d removes older backups; --limit 50mb a second;
                       --follow goes on, and ships the append-only file every second, or at an --interval of 60;
                       --key-file FILE encrypts with the key that 'openssl rand -hex 32' has put there;
                       --new-dataset accepts a target that holds the backups of another dataset;
                       --new-timeline declares once that this server has the newest state
  --list-backups TARGET, --verify-backups TARGET
                       what there is to restore, and whether it is whole
  --prune-backups TARGET --keep 7|30d
                       only removes old backups, also from a full target; --dry-run names them;
                       --exclusive is for a target that takes no write at all, while no backup is running
  --restore TARGET --dir DIR [--restore-to NAME|'2026-12-20 14:03:05']
                       puts the newest state, or that of a backup or a second, into an empty directory;
                       --before-flush ends before the last FLUSHALL or FLUSHDB, --before-flush 1 before the first;
                       --dry-run says what would be restored; --no-count does not load the data to count its keys;
                       --keep-expired keeps the keys that have expired since;
                       --timeline 1 takes a history that an earlier restore has left;
                       --accept-replica takes a second from the log of a replica, which may have been behind
  --backup TARGET --cluster HOST:PORT, --restore TARGET --cluster HOST:PORT
                       all shards at one moment; into a running cluster without keys, with any number of shards
  --json               makes each of these backup tools print its results as JSON, one object a line

  --health-check [HOST:PORT]
                       whether a server is alive: any reply will do
  --ready-check [HOST:PORT]
                       whether it serves requests and, as a replica, could take over; needs no password
  --pre-stop SECONDS FILE
                       for a pod's preStop hook: waits so long, and drains a cluster's node if its StatefulSet shrinks,
                       for at most SQUALL_DRAIN_TIMEOUT seconds (3600)
  --container ...      for the entry point of a container image: passes over a first word 'redis-server', and
                       listens on all addresses; other machines still need a password, or 'protected-mode no';
                       takes a password from REDIS_PASSWORD, and more arguments from REDIS_ARGS

  -v, --version        the versions, then exit
  -h, --help           this page, then exit

Without arguments it serves 127.0.0.1:6379 and keeps its data in the current directory.

Examples:
  squall-server                                      try it: redis-cli ping
  squall-server /etc/squall.conf                     as a service
  squall-server --port 7000 --save '' --daemonize yes
  squall-server --port 7001 --replicaof 127.0.0.1 7000
  echo 'maxmemory 1gb' | squall-server - --loglevel verbose

Any Redis client speaks to it. CONFIG GET '*' lists the parameters, CONFIG SET changes them while it
runs, CONFIG REWRITE writes the changes back to FILE. SIGTERM or Ctrl-C saves the dataset where save points
are set, then ends; Ctrl-C twice ends at once.";

pub const STATUS: &str = "\
How a running server is, and what is wrong with it.

Usage: squall-server status [HOST:PORT] [FILE] [--user NAME] [--PARAMETER VALUE ...]

  HOST:PORT            the server to ask, by default 127.0.0.1:6379, or the one of this container
  FILE, --PARAMETER    the configuration of the server: its port and certificates are used, and to log in,
                       requirepass, or else masteruser and masterauth
  --user NAME          the user to log in as
  REDISCLI_AUTH        the password, in an environment variable

It shows the role and the lag of replicas, the group or cluster, memory, the last save and the last backup.
In a cluster it asks all nodes, and shows what differs between them and what CLUSTER PLAN says.
At the end it says in words what is wrong, if anything: refused or paused writes, failed nodes, open slots and more.
It warns of a certificate that expires within a week, and of a maxmemory that does not fit into the memory limit.

Exit status: 0 if all is well, 1 if something is wrong, 2 if no server answers or it wants a password.

Examples:
  squall-server status
  squall-server status 10.0.0.5:7000 --requirepass secret
  squall-server status /etc/squall/squall.conf || mail -s 'look at the cache' ops@example.com";

pub const CHECK: &str = "\
All faults of a configuration at once. Nothing is started and nothing is changed.

Usage: squall-server --check [FILE | -] [--PARAMETER VALUE ...]

It reads each line, and then tries what the server would need: that the directories can be written to, that the
certificates and keys can be read and belong together, and that the ports are free. A port counts as free if the
server that uses it runs with the same FILE. A file with `sentinel` lines is checked as a Sentinel would read it.

Run it as the user of the server: sudo -u squall squall-server --check /etc/squall/squall.conf

Exit status: 0 without a fault, 1 otherwise.";

pub const CHECK_CERTIFICATE: &str = "\
Whether a server would accept a peer's certificate, and why not. Nothing is started and nothing is changed.

Usage: squall-server --check-certificate client|server CERTIFICATE [FILE | -] [--PARAMETER VALUE ...]

  client               the peer connects to the server, as clients and replicas do
  server               the server connects to the peer, such as its primary
  CERTIFICATE          a PEM file with the peer's certificate, followed by the intermediates that the peer sends
  FILE, --PARAMETER    the configuration of the server or Sentinel: its tls-ca-cert-file and tls-ca-cert-dir are used

It also names each file of tls-ca-cert-dir that is ignored.

Exit status: 0 if the certificate is accepted, 1 if it is refused, 2 if a file or the configuration cannot be read.

Examples:
  squall-server --check-certificate client alice.crt /etc/squall/squall.conf
  squall-server --check-certificate server primary.crt --tls-ca-cert-file ca.crt";
