#!/bin/sh
# check-downgrade VERSION: fails if that release of pim-ssh-host cannot read this host's policy.
# check-downgrade --apt: does the same check for each package file that apt lists on standard input.
#
# Neither dpkg nor rpm lets an installed package block its own replacement. So the package that is being installed runs
# this script. Releases before 0.5.0 do not run it, so `pim-hostd enforce` also sets it up as an apt hook.
set -e
state=${PIM_HOSTD_STATE:-/var/lib/pim-ssh/host}

if [ "$1" = --apt ]; then
  while read -r file; do
    [ "$(dpkg-deb --field "$file" Package)" != pim-ssh-host ] || "$0" "$(dpkg-deb --field "$file" Version)"
  done
  exit
fi

revision=$(grep -os '"revision":[0-9]*' "$state/newest") || exit 0
file=$(printf '%s/policy/%08d.json' "$state" "${revision#*:}")
case $(grep -os '"payload":"[^"]\{8\}' "$file" | cut -d '"' -f 4 | base64 -d) in
  '{"v":'[123]) needed=0.1.0 ;;
  '{"v":4') needed=0.2.0 ;;
  '{"v":5') needed=0.3.0 ;;
  '{"v":6') needed=0.4.0 ;;
  '{"v":8') needed=0.7.0 ;;
  '{"v":9') needed=0.8.0 ;;
  *) needed=0.5.0 ;; # policy version 7, or a long policy history, for which this file does not exist
esac
if ! printf '%s\n' $needed "${1%%[~-]*}" | sort --version-sort --check=quiet; then
  echo "pim-ssh-host: release $1 cannot read this host's policy, and grants would stop working; use $needed or later" >&2
  exit 1
fi
