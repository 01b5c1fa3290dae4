# Usage: sh report-once.sh NAME [ARGUMENT...]
# Writes a report into the data directory, atomically, unless it is already there.
set -e
report=$STARLING_DATA_DIR/$1.report
[ ! -e "$report" ] || exit 0
sh report.sh "$@" >"$report.partial"
mv "$report.partial" "$report"
