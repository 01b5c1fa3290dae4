# Like the official image: it starts as root, takes the data directory, and drops privileges.
set -e
PATH=$(echo /usr/lib/postgresql/*/bin):$PATH
as="setpriv --reuid postgres --regid postgres --init-groups"
chown postgres /data
[ -e /data/PG_VERSION ] || $as initdb --no-sync --auth trust /data
exec $as postgres -D /data -p "$PORT"
