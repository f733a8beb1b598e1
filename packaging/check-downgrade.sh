#!/bin/sh
# check-downgrade VERSION: fails if that release of pim-ssh-host cannot read this host's policy.
# check-downgrade --apt: the same for the package files that apt names on standard input.
#
# Neither dpkg nor rpm lets an installed package refuse its replacement. So the incoming package runs this script, and
# `pim-hostd enforce` has apt run it for releases before 0.5.0, which do not.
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
  *) needed=0.5.0 ;; # policy version 7, or a long history, which has no such file
esac
if ! printf '%s\n' $needed "${1%%[~-]*}" | sort --version-sort --check=quiet; then
  echo "pim-ssh-host: release $1 cannot read this host's policy, and grants would stop working; use $needed or later" >&2
  exit 1
fi
