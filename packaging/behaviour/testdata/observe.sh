# Functions that record observations. The extension of a name decides how it is compared:
# .json by field, .stdout without durations and the padding of tables, and any other as text.

die() {
  echo "$*" >&2
  exit 1
}

# save NAME records standard input. A name can be used once.
save() (
  set -o noclobber
  cat >"observations/$1"
)

# observe NAME COMMAND... records the exit code and piped output of a command, and sets $status.
# Standard error is meant for people, and only goes to the log.
observe() {
  local name=$1 format=stdout
  shift
  [[ " $* " != *" --json "* ]] || format=json
  [ ! -e "observations/$name.exit" ] || die "$name is recorded twice"
  echo "${SECONDS}s: $*" >>commands.log
  status=0
  "$@" 2>>commands.log | save "$name.$format" || status=$?
  echo "$status" >"observations/$name.exit"
}

# succeeds NAME ARGUMENT... observes a starling command that must succeed.
succeeds() {
  observe "$1" starling "${@:2}"
  [ "$status" = 0 ] || die "$1: exit code $status: $(cat "observations/$1".*)"
}

# fails NAME ARGUMENT... observes a starling command that must fail.
fails() {
  observe "$1" starling "${@:2}"
  [ "$status" != 0 ] || die "$1: the command succeeded"
}

# shows NAME ARGUMENT... observes a starling command without and with --json.
shows() {
  succeeds "$@"
  succeeds "$1-json" "${@:2}" --json
}

# columns NAME ARGUMENT... records only the headers of a command's tables. Use it where the rows are measurements.
columns() {
  starling "${@:2}" | grep -E '^[A-Z][A-Z .-]+$' | save "$1.stdout"
}

# api NAME PATH [CURL_OPTION...] records the status, content type and body of a response of the HTTP API.
api() {
  curl -sS -o "observations/$1.json" -w '%{http_code} %{content_type}\n' "${@:3}" "$STARLING_ADDR$2" | save "$1.status"
}

# exchange NAME PORT REQUEST sends bytes, written with backslash escapes, and records the response until the connection ends.
exchange() {
  {
    printf %b "$3" >&3
    save "$1.http" <&3
  } 3<>"/dev/tcp/127.0.0.1/$2"
  [ -s "observations/$1.http" ] || die "$1: no response"
}

# modes NAME FIND_ARGUMENT... records the modes and owners of files.
modes() {
  find "${@:2}" -printf '%p %M %U:%G\n' | sort | save "$1.modes"
}

# section NAME FILE records what programs/report.sh printed under that name: the user and the files, and the rest.
section() {
  local report
  report=$(grep -oP "\[$1\] \K.*" "$2")
  grep -E '^(user|file) ' <<<"$report" | save "$1.owners"
  grep -vE '^(user|file) ' <<<"$report" | save "$1.txt"
}
