# backstop.sh SLEEP PAUSE TIMER CGROUP...: the main process of a grant's unit; see backstop.go. It must never fork.
# shellcheck shell=bash
trap '' HUP INT TERM # `pkill bash` must not end the grant's sessions
sleep=$1 pause=$2 timer=$3 end='' now=0 counted=0
shift 3
shopt -s globstar
# Descriptor 4 is an empty pipe, on which read waits. Before bash 5.1 it is a file, and only the timers end the unit.
exec 2>/dev/null 3<<<'' 4<>/proc/self/fd/3
read -r -u 4

is_overdue() { # SECONDS: whether the timer should have fired more than that long ago
	printf -v now '%(%s)T' -1
	while read -r line; do
		[[ $line != OnCalendar=* || $line == "$end" ]] || end=$line counted=$now
	done <"$timer"
	printf -v overdue 'OnCalendar=%(%F %T)T UTC' $(((now > counted ? now : counted) - $1))
	[[ $end && $end < $overdue ]]
}

signal() { # SIGNAL CGROUP...: fails if the sessions have no process
	found=''
	for dir in "${@:2}"; do
		for file in "$dir"/**/cgroup.procs; do
			while read -r pid; do
				((pid > 0 && pid != $$ && pid != MAINPID)) && kill "-$1" "$pid" && found=y
			done <"$file"
		done
	done
	[[ $found ]]
}

if [[ $SERVICE_RESULT ]]; then # systemd sets it for ExecStop
	is_overdue -1 && exit
	signal TERM "$1"
	while signal CONT "$1"; do read -r -u 4 -t 0.05; done
	exit 0
fi

[[ -p /proc/self/fd/4 ]] || exec "$sleep" infinity
while :; do
	read -r -u 4 -t "$pause"
	((counted += pause))
	is_overdue "$pause" && break
done

for dir; do echo 1 >"$dir/cgroup.kill"; done
# Still alive, so there is no cgroup.kill. Frozen sessions cannot fork faster than they are killed.
while :; do
	for dir; do
		for file in "$dir"/*/cgroup.freeze; do echo 1 >"$file"; done
	done
	signal KILL "$@" || exit 0
	read -r -u 4 -t 0.05
done
