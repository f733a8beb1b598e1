# seek.sh USERDB ACCOUNT UID NAME:GID...: kills whatever carries one of these groups that neither a userdb file nor anything else gives to
# ACCOUNT any more. It goes by the credential, not by where a process lives: a person may have PID 1 move processes of theirs into
# their own user manager. Those that run under a uid of theirs by /etc/subuid are found in their slice, which is frozen meanwhile: a
# process that forks and exits for ever is never where /proc was read. However many there are, xargs hands them on.
userdb=$1 account=$2 uid=$3 gids=
shift 3
has=" $(timeout 1 id -G -- "$account") "
for g; do
	[ -e "$userdb/$account:${g%:*}.membership" ] && continue
	case $has in *" ${g##*:} "*) continue ;; esac
	gids="$gids|${g##*:}"
done
[ "$gids" ] || exit 0
freeze() {
	for slice in /sys/fs/cgroup/user.slice/user-$uid.slice /sys/fs/cgroup/unified/user.slice/user-$uid.slice; do
		[ -e "$slice/cgroup.freeze" ] && echo "$1" >"$slice/cgroup.freeze"
	done 2>/dev/null
}
trap 'freeze 0' EXIT
trap 'exit 1' HUP INT TERM
freeze 1
for pass in 1 2 3 4 5; do
	carry=$({ printf '%s\n' /proc/[0-9]*/status | xargs grep -lsE "^Uid:(.*[[:space:]])?$uid([[:space:]]|\$)"
		printf '%s\n' /proc/[0-9]*/cgroup | xargs grep -lsF "/user-$uid.slice/"; } | sed 's,/[a-z]*$,/status,' | sort -u |
		xargs -r grep -lsE "^(Gid|Groups):(.*[[:space:]])?(${gids#|})([[:space:]]|\$)" | xargs -r grep -LsE '^State:[[:space:]]*Z')
	[ "$carry" ] || exit 0
	for s in $carry; do
		s=${s#/proc/}
		kill -9 "${s%/status}"
		echo "${s%/status}"
	done
done
