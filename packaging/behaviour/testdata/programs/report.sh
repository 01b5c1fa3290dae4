# Usage: sh report.sh NAME [ARGUMENT...]
# Prints what a process sees, with [NAME] before each line.
name=$1
shift
{
  for argument; do echo "argument $argument"; done
  echo "user $(id -u):$(id -g), umask $(umask)"
  env | sort
  for file in *; do
    [ "$PWD" = / ] || stat -c 'file %n %A %u:%g' "$file"
  done
  for directory in . "${HOME-}" "${TMPDIR-}" "${STARLING_DATA_DIR-}" /tmp /cache /home/build; do
    if [ -w "$directory" ]; then
      echo "writable $directory"
    elif [ -d "$directory" ]; then
      echo "read-only $directory"
    fi
  done
  if [ -d "${STARLING_SECRETS_DIR-}" ]; then
    stat -L -c 'secrets %A %u:%g' "$STARLING_SECRETS_DIR"
    for file in "$STARLING_SECRETS_DIR"/*; do
      echo "secret ${file##*/} $(stat -L -c '%A %u:%g' "$file") $(cksum <"$file")"
    done
  fi
} 2>&1 | sed "s/^/[$name] /"
