#!/bin/sh
# as USER COMMAND…: run a command as one of the trial's sample users. Each user has a home directory next to this script, so
# your own ~/.ssh/config and any deployment that you have joined are not touched.
set -eu
umask 077
dir='@dir@'
if [ $# -lt 2 ] || [ ! -f "$dir/keys/$1.pub" ]; then
  echo "usage: $0 USER COMMAND…, where USER is one of:" >&2
  for key in "$dir"/keys/*.pub; do basename "$key" .pub >&2; done
  exit 2
fi
user=$1
shift
export HOME="$dir/people/$user"
export XDG_CONFIG_HOME="$HOME/config" XDG_STATE_HOME="$HOME/state" XDG_RUNTIME_DIR="$HOME/run"
programs='@programs@' # the directory that contains pim-brokerd
[ ! -x "$programs/pim-ssh" ] || PATH="$programs:$PATH"
unset SSH_AUTH_SOCK PIM_SSH_CONFIG PIM_SSH_PROFILE PIM_SSH_BROKER PIM_SSH_PROXY
mkdir -p "$XDG_RUNTIME_DIR"
[ -d "$XDG_STATE_HOME" ] || pim-ssh -q login --no-sso "$dir/chain" --user "$user" --key "$dir/keys/$user" >/dev/null
exec "$@"
