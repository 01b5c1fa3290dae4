# Scripts that create and retire hosts.

# The directory is created afterwards, for the user that init adds.
printf 'object_store { url = "file://%s/backup" }\n' "$WORK" >store.hcl
status=0
quietly cluster init --role server,cache --object-store store.hcl --name early --root "$WORK/early" --bind 127.0.0.9 --no-start || status=$?
echo "$status" | save init-before-the-store.exit

in_region() (
  . "$1/etc/starling/operator.env"
  starling "${@:2}"
)

join_token() {
  in_region us cluster token "$@" 2>>commands.log | grep -o 'sjt1\S*' | sed -n 1p
}

# Both regions have a machine named web.
set_up us 127.0.0.2 init --role server,cache --region us
HOST=web set_up eu 127.0.0.3 join "$(join_token --new-region eu --ca-dir us/etc/starling/offline)"
HOST=web set_up us-web 127.0.0.4 join "$(join_token)"
await in_region eu node status web
await in_region us node drain web
kill "$agent_pid"
await in_region us node remove web
sees_eu() {
  in_region us region list --json | jq -e '.[] | select(.name == "eu") | .seen'
}
await sees_eu

# The job that retired the machine of us runs again.
status=0
in_region us node status web >>commands.log 2>&1 || status=$?
echo "$status" | save repeated-status.exit
observe repeated-drain in_region us node drain web
in_region eu node status web --json | jq -r .standing | save other-regions-machine.txt
