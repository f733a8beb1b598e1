#!/bin/bash
# licences.sh PROGRAM…: prints our licence, and the licence of every Go module that is linked into the programs.
set -euo pipefail
cat packaging/copyright
modules=$(go version -m "$@" | awk '$1 == "dep" { print $2 }' | LC_ALL=C sort -u)
# shellcheck disable=SC2086
go list -m -f '{{.Path}} {{.Version}} {{.Dir}}' $modules | while read -r module release dir; do
  printf '\n---- %s %s\n' "$module" "$release"
  for file in "$dir"/{,*/}LICEN[CS]E* "$dir"/COPYING* "$dir"/NOTICE*; do
    [ ! -f "$file" ] || { echo; cat "$file"; }
  done
done
