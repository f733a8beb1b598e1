# backstop.sh SLEEP PAUSE TIMER CGROUP...: the main process of a grant's unit; see backstop.go. It must never fork.
# shellcheck shell=bash
sleep=$1 pause=$2 timer=$3 end='' overdue='' now=0 counted=0
shift 3
shopt -s globstar
# Descriptor 4 is an empty pipe, on which read waits. Before bash 5.1 it is a file, and only the timers end the unit.
exec 2>/dev/null 3<<<'' 4<>/proc/self/fd/3
[[ -p /proc/self/fd/4 ]] || exec "$sleep" infinity
read -r -u 4

until [[ $end && $end < $overdue ]]; do
	read -r -u 4 -t "$pause"
	((counted += pause))
	printf -v now '%(%s)T' -1
	while read -r line; do
		[[ $line != OnCalendar=* || $line == "$end" ]] || end=$line counted=$now
	done <"$timer"
	printf -v overdue 'OnCalendar=%(%F %T)T UTC' $(((now > counted ? now : counted) - pause))
done

for dir; do echo 1 >"$dir/cgroup.kill"; done
# Still alive, so there is no cgroup.kill. Frozen sessions cannot fork faster than they are killed.
while :; do
	found=''
	for dir; do
		for file in "$dir"/*/cgroup.freeze; do echo 1 >"$file"; done
		for file in "$dir"/**/cgroup.procs; do
			while read -r pid; do
				((pid > 0 && pid != $$)) && kill -9 "$pid" && found=y
			done <"$file"
		done
	done
	[[ $found ]] || exit 0
	read -r -u 4 -t 0.05
done
