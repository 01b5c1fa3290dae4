# Commands that are given while a hook holds a deployment. Each case has its own app, and all run at once.
start_cluster 0

# hold VERSION... deploys these versions of $app, and then starts the deployment $held, which waits in its hook.
hold() {
  local version artifact
  sed "s/gated/$app/" apps/gated.hcl | quietly app apply -
  for version; do
    artifact=$(push "$app" "$version")
    quietly deploy "$app" --artifact "$artifact"
  done
  held=$(submit held)
  await test -e "shared/$app.reached"
}

submit() {
  local artifact
  artifact=$(push "$app" "$1")
  starling deploy "$app" --artifact "$artifact" --detach
}

# proceed [DEPLOYMENT...] lets the hook end, and records how the held deployment and the given ones end.
proceed() {
  local id
  touch "shared/$app.open"
  for id in "$held" "$@"; do
    await ended "$id"
    field "/v1/deployments/$id" .phase
  done | save "$app-phases.txt"
}

record_version() {
  save "$app-version.txt" <"$APPS/$app/current/VERSION"
}

during_stop() {
  hold one
  id=$(starling app stop "$app" --detach)
  proceed "$id"
  quietly app start "$app"
  record_version
}

during_rollback() {
  hold one two
  id=$(starling rollback "$app" --detach)
  proceed "$id"
  record_version
}

during_deploy() {
  hold one
  second=$(submit two)
  third=$(submit three)
  proceed "$second" "$third"
  record_version
}

# Cancel and abort return before the machine has reacted. A restart waits for it, and shows which release is the app's.
during_cancel() {
  hold one
  succeeds cancel cancel "$held" --reason test
  proceed
  quietly app restart "$app"
  record_version
}

during_abort() {
  hold one
  succeeds pause pause "$held"
  succeeds resume resume "$held"
  succeeds abort abort "$held" --reason test
  proceed
  quietly app restart "$app"
  record_version
}

cases=()
for app in stop rollback deploy cancel abort; do
  "during_$app" &
  cases+=($!)
done
for pid in "${cases[@]}"; do
  wait "$pid"
done
