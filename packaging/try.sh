#!/bin/bash
# try.sh BUILD-COMMAND…: run the `go build` of `make try` and show its progress, because a first build takes minutes.
# The command must have the flag -v, with which Go names each package that it compiles.
set -euo pipefail
echo "Building pim-ssh and pim-brokerd. The first build takes a few minutes." >&2
total=$(CGO_ENABLED=0 go list -deps ./cmd/pim-ssh ./cmd/pim-brokerd | wc -l) # Go prints each download
compiled=0 shown=0 erase=''
while IFS= read -r line; do
  if [[ $line == *[[:space:]:]* ]]; then # not a package's name, so an error or a warning
    printf '%s%s\n' "$erase" "$line" >&2
    continue
  fi
  compiled=$((compiled + 1))
  if [ -t 2 ] && [ "${TERM:-dumb}" != dumb ]; then
    erase=$'\r\e[K'
    printf '%sCompiling package %d of at most %d (%d s)' "$erase" "$compiled" "$total" "$SECONDS" >&2
  elif ((SECONDS - shown >= 5)); then
    shown=$SECONDS
    echo "Compiling package $compiled of at most $total ($SECONDS s)" >&2
  fi
done < <("$@" 2>&1)
wait $!
printf '%sBuilt in %d s. Starting the trial.\n' "$erase" "$SECONDS" >&2
