# The files that `cluster init` and `cluster join` write, and the commands of a cluster that has TLS and tokens.

# shows_by_name is `shows` for lists that are ordered by random IDs.
shows_by_name() {
  starling "${@:2}" | { sed -u 1q && sort -b -k 2; } | save "$1.stdout"
  starling "${@:2}" --json | jq 'sort_by(.name)' | save "$1.json"
}

set_up first 127.0.0.2 init --role server,cache
operator_env=first/etc/starling/operator.env
modes first-host first/etc
modes data-directory first/var/lib -maxdepth 1
save operator-env.txt <"$operator_env"
. "$operator_env"

succeeds apply app apply apps/web.hcl
succeeds rules-apply acl rules apply apps/rules.hcl
succeeds acl-check acl check deploy web
succeeds token-create acl token create --name reader --role viewer --ttl 1h
succeeds token-create-json acl token create --name ci --role deployer --act deploy --app web --json
shows_by_name token-list acl token list
shows rules-list acl rules list
STARLING_TOKEN=$(jq -er .secret observations/token-create-json.json) fails forbidden app delete web
STARLING_TOKEN=invalid fails invalid-token app list
api without-token /v1/apps --cacert first/etc/starling/ca.pem
succeeds join-token-create node token create --name pool --uses 2 --json
shows_by_name join-token-list node token list
STARLING_SECRET=webhook-secret-of-the-test succeeds webhook-create webhook create pushes --kind github
shows webhook-list webhook list
shows notify-list notify list
columns audit-list audit list
columns tls-status tls status
columns keyring operator gossip keyring list
quietly operator snapshot save backup.snap
modes snapshot backup.snap
columns snapshot-inspect operator snapshot inspect backup.snap

# A command may rewrite operator.env when it learns of another server.
chgrp 2000 "$operator_env"
chmod 640 "$operator_env"
token=$(grep -o -m 1 'sjt1\S*' first-setup.log)
(
  unset STARLING_ADDR STARLING_TOKEN
  set_up second 127.0.0.3 join "$token"
)
modes second-host second/etc
has_second_server() {
  starling operator raft list-peers | grep second
}
await has_second_server

# A command skips the update if the server is slow. Releases that do not know STARLING_SERVERS never update the file.
is_up_to_date() {
  starling app list && { grep -F 127.0.0.3 "$operator_env" || ! grep -q STARLING_SERVERS bin/starling; }
}
await is_up_to_date
modes shared-operator-env "$operator_env"
