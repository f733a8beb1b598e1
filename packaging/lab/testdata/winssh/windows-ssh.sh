#!/bin/bash
# Debian's ssh in the place of one on Windows, for the person whose wine this is. Like Git's ssh it takes C:/… for a
# relative path, and it can open one: its directory has a link of that name.
#
#   windows-ssh.sh ARGUMENT …     be ssh
#   windows-ssh.sh --files DIR    the same for ssh.exe, with arguments and results in files
#   windows-ssh.sh -c COMMAND     be ssh's shell, as cmd.exe or, with MATCH_SHELL=sh, as Git's sh
user=$(/usr/bin/id -un)
export PATH=/usr/bin:/bin WINEDEBUG=-all WINEPREFIX=/srv/wine/$user
case $1 in
  -c)
    exec >>"$WINEPREFIX/match.out"
    [ "${MATCH_SHELL:-}" = sh ] && eval "exec wine $2"
    printf '@%s\r\n' "$2" >"$WINEPREFIX/drive_c/match-$$.bat" # an argument would get wine's own quotes
    exec wine cmd /c "C:\match-$$.bat"
    ;;
  --files)
    mapfile -d '' arguments <"$2/args"
    "$0" "${arguments[@]}" >"$2/out" 2>"$2/err" </dev/null
    echo $? >"$2/code"
    ;;
  *)
    cd "$WINEPREFIX/links" || exit
    profile=$WINEPREFIX/drive_c/users/$user
    HOME=$profile SHELL=/usr/local/bin/windows-ssh.sh exec ssh -F "$profile/.ssh/config" -o IdentityAgent=none \
      -o UserKnownHostsFile=/dev/null -o BatchMode=yes "${@//\\//}"
    ;;
esac
