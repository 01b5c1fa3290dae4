# Deployments whose hook or check fails, and what runs afterwards.
start_cluster 0
quietly app apply apps/checked.hcl
artifact=$(push checked good)
quietly deploy checked --artifact "$artifact"

# Only releases that must fail get a short deadline.
sed 's/"3m"/"2s"/' apps/checked.hcl | quietly app apply -

for version in bad-hook bad-check; do
  artifact=$(push checked "$version")
  fails "$version" deploy checked --artifact "$artifact"
  await grep -x good "$APPS/checked/current/VERSION"
  await healthy checked
  succeeds "after-$version" run checked -- cat VERSION
done
shows history history checked
