# Functions that start a cluster, create releases and wait for states.

# await COMMAND... repeats a command until it succeeds.
await() {
  local deadline=$((SECONDS + 180))
  until "$@" >await.log 2>&1; do
    ((SECONDS < deadline)) || die "timed out waiting for: $*"
    sleep 0.25
  done
}

# start_cluster WORKERS starts a server, a cache and a machine. $APPS is the directory of that machine's apps.
start_cluster() {
  starling dev --empty --dir cluster --regions 1 --servers 1 --machines 1 --workers "$1" >dev.log 2>&1 &
  cluster_pid=$!
  await cluster_started
  STARLING_ADDR=$(grep '^export STARLING_ADDR=' dev.log | cut -d = -f 2)
  export STARLING_ADDR
  APPS=cluster/r1-machine-1/data/machine/apps
}

cluster_started() {
  grep -q '^export STARLING_ADDR=' dev.log || ! kill -0 "$cluster_pid"
}

# stop_cluster lets agents remove their cgroups, which the namespaces do not contain.
stop_cluster() {
  [ -n "${cluster_pid-}" ] || return 0
  kill -TERM "$cluster_pid"
  wait "$cluster_pid"
}

# set_up NAME ADDRESS ARGUMENT... creates a host in the directory NAME and starts its agents. $HOST names it otherwise.
# Without systemd, the command names the agents to start, and completes its work when it is repeated.
set_up() {
  started=
  await completes "$1" starling cluster "${@:3}" --name "${HOST:-$1}" --root "$WORK/$1" --bind "$2" --no-start
}

# completes NAME COMMAND... starts the agents that the command asks for, and sets $agent_pid. It succeeds if it asks for none.
completes() {
  local config configs
  "${@:2}" >"$1-setup.log" 2>&1 || return
  configs=$(grep -oP 'starling agent --config=\K\S+' "$1-setup.log") || return 0
  for config in $configs; do
    [[ $started != *"$config"* ]] || continue
    starling agent --config "$config" >>"$1-agent.log" 2>&1 &
    agent_pid=$! started+=$config
  done
  return 1
}

# quietly ARGUMENT... runs a starling command that must succeed, and records nothing.
quietly() {
  starling "$@" >>commands.log 2>&1
}

# push APP VERSION uploads the programs and a file VERSION, and prints the artifact's digest, which is the same in every run.
push() {
  mkdir "release-$1-$2"
  cp programs/* "release-$1-$2"
  echo "$2" >"release-$1-$2/VERSION"
  echo "$1" >"release-$1-$2/APP"
  SOURCE_DATE_EPOCH=1577836800 starling artifact push "release-$1-$2" --app "$1" --quiet
}

# answers PATH PATTERN succeeds if the API's response matches an extended regular expression.
answers() {
  local body
  body=$(curl -fsS "$STARLING_ADDR$1") || return
  echo "$body"
  [[ $body =~ $2 ]]
}

# field PATH FILTER prints a part of the API's response, and fails if that is false or null.
field() {
  curl -fsS "$STARLING_ADDR$1" | jq -er "$2"
}

# in_phase DEPLOYMENT PATTERN succeeds if the deployment's phase matches.
in_phase() {
  field "/v1/deployments/$1" .phase | grep -Ex "$2"
}

ended() {
  in_phase "$1" 'succeeded|failed|cancelled'
}

healthy() {
  answers "/v1/apps/$1/endpoints" '"health": ?"healthy"'
}
