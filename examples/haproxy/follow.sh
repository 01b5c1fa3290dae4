#!/bin/sh
# Keeps HAProxy's servers in step with the machines that serve an app: follow.sh APP FILE PIDFILE
# Needs curl and jq, STARLING_ADDR, and STARLING_TOKEN of role viewer where there are tokens.
# If STARLING_ADDR lists several servers with commas, the next one is used after a failure.
# STARLING_CACERT names the CA certificate of a cluster with HTTPS.
app=$1 file=$2 pid=$3 index=0 servers=$STARLING_ADDR,
[ -z "$STARLING_CACERT" ] || export CURL_CA_BUNDLE="$STARLING_CACERT"
new=$(mktemp -d) || exit
trap 'rm -r "$new"' EXIT
trap exit INT TERM
while :; do
	# The answer comes as soon as the list is another than the one of this index. Without an answer all stays as it is.
	if ! curl -fsS --connect-timeout 3 -m 30 -D "$new/head" -o "$new/list" -H "Authorization: Bearer $STARLING_TOKEN" \
		"${servers%%,*}/v1/apps/$app/endpoints?index=$index&wait=20s"; then
		servers=${servers#*,}${servers%%,*}, index=0
		sleep 1
		continue
	fi
	index=$(tr -d '\r' <"$new/head" | awk 'tolower($1) == "x-starling-index:" {print $2}')
	{
		printf 'backend app\n\tbalance leastconn\n'
		jq -r '.[] | select(.gets_visitors != false) | "\tserver \(.region)-\(.machine)-\(.port) \(.address):\(.port) check inter 1s"' "$new/list"
	} >"$new/servers"
	cmp -s "$new/servers" "$file" && continue
	cp "$new/servers" "$file.new" && mv "$file.new" "$file"
	if [ -s "$pid" ]; then
		kill -USR2 "$(cat "$pid")" # a new process takes over; the old one finishes its requests
	fi
done
