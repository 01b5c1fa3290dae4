#!/bin/sh
# start.sh SERVER runs a server at $PORT. It answers with the name in the file "release".
# The release named "bad" answers only with errors; as Redis, it does not start.
set -eu
RELEASE=$(cat release)
export RELEASE
touch "$WORK/started-$RELEASE"
case $1 in
gunicorn) exec gunicorn --workers 2 --bind "127.0.0.1:$PORT" wsgi:app ;;
gunicorn-reuse-port) exec gunicorn --workers 2 --threads 4 --reuse-port --bind "127.0.0.1:$PORT" wsgi:app ;;
puma) exec puma --environment production --bind "tcp://127.0.0.1:$PORT" config.ru ;;
node-cluster) exec node cluster.js ;;
grpc-go | websocket) exec "$PROGRAMS" "$1" ;;
nginx)
	prefix=$WORK/nginx-$$ status=200
	[ "$RELEASE" != bad ] || status=500
	mkdir "$prefix"
	sed "s/@PORT@/$PORT/; s/@STATUS@/$status/; s/@RELEASE@/$RELEASE/" nginx.conf >"$prefix/nginx.conf"
	exec /usr/sbin/nginx -e stderr -p "$prefix" -c nginx.conf
	;;
redis)
	fsync=always
	[ "$RELEASE" != bad ] || fsync=invalid
	# A large database loads for a while, and meanwhile answers with errors. Only the proxy can hide that.
	delay=0
	if [ "$METHOD" = proxy ]; then
		delay=100 # microseconds for each stored command
		[ -d "$STARLING_DATA_DIR/appendonlydir" ] ||
			awk 'BEGIN { for (i = 0; i < 4096; i++) printf "*2\r\n$4\r\nINCR\r\n$1\r\nn\r\n" }' >"$STARLING_DATA_DIR/appendonly.aof"
	fi
	exec redis-server --bind 127.0.0.1 --port "$PORT" --dir "$STARLING_DATA_DIR" --save "" --key-load-delay "$delay" \
		--appendonly yes --appendfsync "$fsync" --dbfilename "$RELEASE"
	;;
esac
echo "unknown server: $1" >&2
exit 2
