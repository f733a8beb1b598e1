#!/bin/sh
# check-downgrade VERSION: fails if this host cannot go back to that release of pim-ssh-host.
#
# Neither dpkg nor rpm lets an installed package block its own replacement. So the package that is being installed runs
# this script.
set -e
[ "$1" != --apt ] || exit 0 # from /etc/apt/apt.conf.d/50pim-ssh, where a failure would stop every apt install
release=${1%%[~-]*}
state=${PIM_HOSTD_STATE:-/var/lib/pim-ssh/host}

# require VERSION REASON: fails if the release is older than VERSION.
require() {
  if ! printf '%s\n' "$1" "$release" | sort --version-sort --check=quiet; then
    echo "pim-ssh-host: cannot downgrade to $release, because $2; use $1 or later" >&2
    exit 1
  fi
}

if revision=$(grep -os '"revision":[0-9]*' "$state/newest"); then
  file=$(printf '%s/policy/%08d.json' "$state" "${revision#*:}")
  case $(grep -os '"payload":"[^"]\{8\}' "$file" | cut -d '"' -f 4 | base64 -d) in
    '{"v":9') require 0.8.0 "it cannot read this host's policy, and grants would stop working" ;;
  esac
fi
require 0.7.0 "downgrades to that release are not supported"
