# What deployment jobs and monitors see.
start_cluster 0
cat >baked.hcl <<'END'
app "baked" {
  deploy {
    run = ["sleep", "3600"]
    strategy { bake = "1s" }
  }
}
END

# merged NAME ARGUMENT... records whether standard output and standard error together are JSON.
merged() {
  starling "${@:2}" --json >"$1.log" 2>&1 || true
  { jq -r type "$1.log" 2>/dev/null || echo "not JSON"; } | tail -n 1 | save "merged-$1.txt"
}

mkdir -p job/.git
seq 100000 >job/program
merged apply app apply baked.hcl
merged push artifact push job --app baked
rmdir job/.git

for _ in 1 2 3; do
  XDG_CACHE_HOME=$WORK/job/.cache starling artifact push job --app baked --json >>pushes.log 2>>commands.log
done
jq -s 'map(.digest) | unique | length' pushes.log | save workspace-digests.txt
artifact=$(jq -rs '.[0].digest' pushes.log)
merged plan plan baked --file baked.hcl --artifact "$artifact"

quietly deploy baked --artifact "$artifact"
await starling status --check baked
quietly node cordon r1-machine-1
await field /v1/status/apps '[.apps[0].regions[].machines] | add // 0 | . == 0'
await field /v1/status/apps '.apps[0].census.wanted == 1'
observe all-cordoned starling status --check baked
