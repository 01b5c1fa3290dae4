# A hook that holds the release with the version "held" until the scenario creates shared/APP.open.
[ "$(cat VERSION)" = held ] || exit 0
gate=/run/scenario/shared/$STARLING_APP
touch "$gate.reached"
until [ -e "$gate.open" ]; do sleep 0.2; done
