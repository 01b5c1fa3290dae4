# Which deployments keep an earlier build, and which pushes retry a failed release.
start_cluster 1

# commit_version VERSION commits shop/version. The commit is empty if that is unchanged.
commit_version() {
  echo "$1" >repository/shop/version
  git -C repository add .
  git -C repository -c user.name=Test -c user.email=test@example.com commit -q --allow-empty -m "$1"
}

# plans NAME APP records the exit code of a plan for the commit that runs.
plans() {
  local code=0
  starling plan "$2" --sha "$sha" >>commands.log 2>&1 || code=$?
  save "$1.exit" <<<"$code"
}

# redeploys NAME APP records whether --current keeps the files.
redeploys() {
  local before files=same
  before=$(cat "$APPS/$2/current/built")
  quietly deploy "$2" --current
  [ "$(cat "$APPS/$2/current/built")" = "$before" ] || files=rebuilt
  save "$1.txt" <<<"$files"
}

# pushes NAME VERSION commits, calls the webhook, and records how the deployment ends.
pushes() {
  local body id
  commit_version "$2"
  body=$(jq -n --arg before "$(git -C repository rev-parse HEAD~)" --arg after "$(git -C repository rev-parse HEAD)" \
    '{ref: "refs/heads/main", $before, $after, project: {git_http_url: "/run/scenario/repository"}}')
  id=$(curl -fsS "$STARLING_ADDR/v1/hooks/gitlab" -H 'Content-Type: application/json' -H 'X-Gitlab-Event: Push Hook' \
    -H "X-Gitlab-Token: $token" -d "$body" | jq -er '.deployments[0].id')
  await ended "$id"
  ended "$id" | save "$1.txt"
}

git init -q -b main repository
mkdir repository/shop
commit_version 0
sha=$(git -C repository rev-parse HEAD)
"$(git --exec-path)/git-daemon" --listen=127.0.0.1 --export-all --base-path="$PWD" 2>git-host.log &
git_host=$!
await git ls-remote git://127.0.0.1/repository

for app in stamped described; do
  quietly app apply "apps/$app.hcl"
  quietly deploy "$app" --sha "$sha"
done

kill -STOP "$git_host"
plans slow-host-plan described
starling deploy described --current --detach --json >slow-host.json 2>>commands.log
kill -CONT "$git_host"
jq -r 'if .cache_hit then "reused" else "waits for a worker" end' slow-host.json | save slow-host-current.txt
await ended "$(jq -r .id slow-host.json)"

git -C repository tag deployed-1
plans marker-tag-plan described
redeploys marker-tag-current described
git -C repository tag v1.0.0
plans unread-tag-plan stamped
redeploys unread-tag-current stamped

token=0123456789abcdef0123456789abcdef
quietly app apply apps/shop.hcl
STARLING_SECRET=$token quietly webhook create gitlab --kind gitlab --app shop
quietly secret set shop TOKEN <<<right
pushes first-push 1
quietly secret set shop TOKEN <<<mistyped
pushes wrong-secret-push 2
quietly secret set shop TOKEN <<<right
pushes corrected-secret-push 2

touch shared/database-down
pushes database-down-push 3
rm shared/database-down
pushes database-up-push 3
