# PostgreSQL, which commits rows until it loses power, and then counts them. Only its first three starts use `fsync`.
set -e
[ "$(id -u)" != 0 ] || exec setpriv --reuid nobody --regid nogroup --clear-groups sh < "$0"
PATH=$(ls -d /usr/lib/postgresql/*/bin | tail -1):$PATH
export PGDATA=/tmp/database-of-a-guest PGHOST=/tmp PGPORT=54329 PGDATABASE=postgres
cd /tmp
[ -d $PGDATA ] || initdb --auth trust --no-sync --wal-segsize 1 > /dev/null
echo >> $PGDATA/starts
rm -f $PGDATA/postmaster.pid
pg_ctl start --silent --log /dev/null -o "-k /tmp -c fsync=$(($(wc -l < $PGDATA/starts) <= 3))"
psql -qAt -c 'set client_min_messages = error; create table if not exists t (a int)' -c 'select count(*) from t' -c 'delete from t'
sync
seq -f 'insert into t values (%g);' 20 | psql -q
sleep 5
