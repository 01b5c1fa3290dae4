# Everyday commands and the HTTP API, from an app's creation to its deletion.
start_cluster 0

succeeds apply app apply apps/web.hcl
shows apply-unchanged app apply apps/web.hcl
succeeds secret-set secret set web PASSWORD <<<first-password
succeeds secret-import secret import web - <<<UNUSED=unused-value
shows secret-list secret list web
succeeds secret-delete secret delete web UNUSED
fails rollback-without-release rollback web

one=$(push web one)
two=$(push web two)
fails plan plan web --artifact "$one" # exits 1 if there are changes
fails plan-json plan web --artifact "$one" --json
succeeds deploy deploy web --artifact "$one"
await grep -q one "$APPS/web/output.log"
sed s/red/blue/ apps/web.hcl >changed.hcl
succeeds apply-changed app apply changed.hcl
succeeds deploy-json deploy web --artifact "$two" --idempotency-key second --json
id=$(jq -er .id observations/deploy-json.json)
await field /v1/apps/web/endpoints ".[0] | .release == \"$id\" and .health == \"healthy\""
await field '/v1/apps/web/releases?readiness=true' 'all(.readiness.held == 1)'
await field /v1/status/apps '.apps[0] | .condition == "healthy" and .census.converged != false'
await grep -q two "$APPS/web/output.log"

succeeds deploy-repeated deploy web --artifact "$two" --idempotency-key second --detach
shows status status --all
succeeds status-of-deployment status "$id"
shows history history web
shows app-list app list
succeeds app-list-wide app list --wide
shows app-show app show web
shows app-releases app releases web
shows app-endpoints app endpoints web
shows app-quota app quota show web
shows artifact-list artifact list
shows artifact-inspect artifact inspect "$one"
succeeds artifact-pull artifact pull "$one" pulled
modes pulled pulled
shows node-list node list
succeeds node-status node status
shows node-status-of-machine node status r1-machine-1
shows cell-list cell list
shows region-list region list
succeeds server-members server members
shows raft-peers operator raft list-peers
columns autopilot operator autopilot health
starling why "$id" | grep -E '^(FROM|REGION) ' | save why.stdout # its other tables depend on measurements
succeeds logs logs web
succeeds run run web --stdin -- cat VERSION - <<<input
fails run-exit-code run web -- sh -c 'exit 7'

api get-app /v1/apps/web
api get-goal /v1/apps/web/goal
api get-endpoints /v1/apps/web/endpoints
api get-discovery '/v1/apps/web/endpoints?format=http_sd'
api get-app-status /v1/status/apps
api get-deployment "/v1/deployments/$id"
api get-unknown-app /v1/apps/unknown
json=(-H 'Content-Type: application/json' -d)
api put-app /v1/apps/minimal -X PUT "${json[@]}" '{"name": "minimal", "deploy": {"run": ["true"]}}'
api put-unknown-field /v1/apps/minimal -X PUT "${json[@]}" '{"name": "minimal", "deplyo": {}}'
api put-stale /v1/apps/minimal -X PUT -H 'If-Match: "99"' "${json[@]}" '{"name": "minimal"}'
api post-reused-key /v1/deployments -H 'Idempotency-Key: second' "${json[@]}" "{\"app\": \"web\", \"artifact\": \"$one\"}"

fails unknown-command no-such-command
fails unknown-flag app list --no-such-flag
fails missing-argument app show
fails unknown-app deploy unknown
fails missing-file app apply missing.hcl
fails invalid-file app apply - <<<'app "web" { unknown = 1 }'
fails cancel-ended cancel "$id"
fails delete-running-artifact artifact delete "$two"

succeeds rollback rollback web
succeeds after-rollback run web -- sh -c 'cat VERSION; printenv COLOUR'
succeeds restart app restart web
succeeds stop app stop web
succeeds final-history history web
succeeds delete app delete web

succeeds apply-environments app apply apps/stages.hcl
shows environments app environments stages
