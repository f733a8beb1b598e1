//go:build lab && platforms

package lab

// task is an everyday shell command that must succeed on the stock host. The host with pim-ssh must give the same output
// and exit code, unless the manual lists the difference.
type task struct {
	in      string // the account that alice logs in to, or onDesk, asJob or asService
	line    string
	differs string // if the results must differ: text from the first column of the manual's table of differences
	leaves  string // one word for each change that the host must report afterwards, separated by spaces
}

const (
	onDesk    = "desk"    // alice runs it on her computer; $H is the host
	asJob     = "job"     // another machine runs it; $H is the host, and $SSH is followed by a key's name
	asService = "service" // the host's own software runs it, as root
)

// jobs are automated tasks that involve no user. They run in observe mode, during each grant, and after it.
var jobs = []task{
	{in: asJob, line: `BORG_RSH="$SSH borg" BORG_UNKNOWN_UNENCRYPTED_REPO_ACCESS_IS_OK=yes borg create root@$H:/srv/borg/remote::$(date +%s%N) /etc/issue`},
	{in: asService, line: `runuser -u borg -- sudo -n BORG_REPO=/srv/borg/local borg create ::$(date +%s%N) /etc/shadow`},
	{in: asJob, line: `/usr/lib/nagios/plugins/check_nrpe -H $H -t 60 -c master`},
	{in: asJob, line: `$SSH job postgres@$H sudo -n systemctl reload postgresql`},
	{in: asJob, line: `$SSH job postgres@$H pg_dumpall --roles-only | grep 'CREATE ROLE'`},
	{in: asJob, line: `$SSH job cephadm@$H "sudo -n sh -c 'id -un # $$'"`},
	{in: asJob, line: `echo from-the-vault | $SSH job scheduler@$H sudo -kS id -un`},
	{in: asJob, line: `$SSH cluster -tt root@$H "test -t 0 && id -un # $$"`},
	{in: asJob, line: `printf 'HEAD / HTTP/1.0\r\n\r\n' | $SSH cluster -W localhost:80 root@$H | grep ^HTTP`},
	{in: asJob, line: `rsync -a -e "$SSH cluster" root@$H:/srv/data/ copy-$H && cat copy-$H/file`},
	{in: asJob, line: `GIT_SSH_COMMAND="$SSH job" git ls-remote git@$H:app.git >/dev/null`},
	{in: asJob, line: `curl -sf http://$H/ | grep '<title>'`},
	{in: asService, line: `pgrep -cfx '/bin/sleep 880[12]|sleep 880[34]'; cat /mnt/data/file; pg_isready`},
}

const cluster = `$(pg_lsclusters -h | awk '$2 == "main" { print $1 }')`

// tasks are what an engineer does under a grant of full root access.
var tasks = []task{
	// Uses of sudo(8).
	{in: "alice", line: `sudo id`},
	{in: "alice", line: `sudo -i pwd`},
	{in: "alice", line: `echo 'id -un' | sudo -s`},
	{in: "alice", line: `sudo -u www-data id`},
	{in: "alice", line: `sudo --user=nobody id`},
	{in: "alice", line: `sudo -u '#33' id -un`},
	{in: "alice", line: `sudo -g adm id -gn`},
	{in: "alice", line: `sudo -u www-data -g adm id -gn`},
	{in: "alice", line: `sudo -u alice id -un`},
	{in: "alice", line: `sudo -iu erin pwd`},
	{in: "alice", line: `sudo A=1 printenv A`},
	{in: "alice", line: `A=1 sudo --preserve-env=A -u deploy printenv A`},
	{in: "alice", line: `sudo -v`, differs: onlyWithSudoRS},
	{in: "alice", line: `sudo -k && sudo -l /usr/bin/id`},
	{in: "alice", line: `echo line | sudo tee /root/note && sudo sh -c 'exit 7' || echo $?`},
	{in: "alice", line: `sudo su - postgres -c 'id -un'`},
	{in: "alice", line: `sudo visudo -c >/dev/null`},
	{in: "alice", line: `SUDO_EDITOR='sed -i s/line/edited/' sudo -ne /root/note && sudo cat /root/note`, differs: onlyWithSudoRS},
	{in: onDesk, line: `ssh -tt alice@$H "sudo -u postgres sh -c 'test -t 0 && id -un'" | grep -ao ^postgres`},
	{in: "alice", line: `sudo -u nagios sudo -n /usr/lib/nagios/plugins/check_procs -C systemd-logind`},

	// Administering PostgreSQL.
	{in: "alice", line: `cd /; sudo -u postgres psql -Atc 'select current_user'`},
	{in: "alice", line: `sudo -iu postgres createdb shop && sudo -iu postgres pg_dump -Fc shop >dump && sudo -iu postgres pg_restore -d shop <dump`},
	{in: "postgres", line: `vacuumdb -z shop && dropdb shop`},
	{in: "alice", line: `sudo pg_ctlcluster ` + cluster + ` main restart && pg_isready`},
	{in: onDesk, line: `ssh postgres@$H pg_basebackup -D - -Ft -X fetch -c fast | tar t | grep -x PG_VERSION`},
	{in: "postgres", line: `sudo -n systemctl reload postgresql`, differs: "sudo from a role's account"},
	{in: "root", line: `systemd-run -q --pipe --uid=postgres sudo -n systemctl reload postgresql`},

	// Working with nginx, systemd and logs.
	{in: "alice", line: `sudo nginx -t 2>&1 && sudo nginx -s reload`},
	{in: "alice", line: `sudo systemctl restart nginx && systemctl is-active nginx`},
	{in: "root", line: `service nginx restart && /etc/init.d/nginx reload`},
	{in: "alice", line: `sudo logrotate -f /etc/logrotate.d/nginx`},
	{in: "alice", line: `sudo journalctl -u nginx -o cat | grep -m1 ^Started`},
	{in: "alice", line: `sudo systemctl daemon-reload && sudo systemctl daemon-reexec && sudo id -un`},
	{in: "root", line: `systemctl restart ssh && sshd -t`},
	{in: "alice", line: `sudo systemd-run -q --wait --pipe id -un`},
	{in: "alice", line: `sudo lsof -t -i :80 >/dev/null && sudo ss -Hltnp 'sport = 80' | grep -c nginx`},
	{in: "root", line: `ulimit -n; umask; echo $HOME $SHELL $PATH $LANG`},
	{in: "root", line: `loginctl show-session -P Name "${XDG_SESSION_ID:?}"`, differs: "`loginctl`"},

	// Working with supervisor and user services.
	{in: "alice", line: `sudo supervisorctl restart worker`},
	{in: "alice", line: `sudo supervisorctl reread && sudo supervisorctl update`},
	{in: "deploy", line: `systemctl --user restart app && systemctl --user is-active app`},
	{in: "deploy", line: `systemd-run --user -q --wait --pipe id -un`},
	{in: "alice", line: `sudo systemctl --user -M deploy@ is-active app`, differs: "`PAMName=`"},
	{in: "alice", line: `sudo -u deploy XDG_RUNTIME_DIR=/run/user/1100 systemctl --user is-active app`},
	{in: "postgres", line: `systemctl --user is-active default.target`, differs: "`systemctl --user`"},

	// Managing accounts and packages.
	{in: "alice", line: `sudo adduser -q --disabled-password --gecos New newbie && echo newbie:secret | sudo chpasswd && sudo -u newbie id -un`},
	{in: "root", line: `usermod -aG adm newbie && chsh -s /bin/sh newbie && su - newbie -c 'id -Gn'`},
	{in: "root", line: `echo 'newbie ALL=NOPASSWD: /usr/bin/id' >/etc/sudoers.d/newbie && runuser -u newbie -- sudo -n id -un`, differs: "A new sudo rule"},
	{in: "root", line: `rm /etc/sudoers.d/newbie && userdel -rf newbie`},
	{in: "root", line: `chfn -f Database$$ postgres && runuser -l postgres -c pwd`, leaves: "/etc/passwd:postgres"},
	{in: "root", line: `pkexec --user postgres id -un; echo $?`},
	{in: "alice", line: `sudo apt-get -qq check && sudo DEBIAN_FRONTEND=noninteractive dpkg-reconfigure cron >/dev/null`},

	// Scheduling jobs with cron and at.
	{in: "alice", line: `echo '@daily true' | sudo crontab - && sudo crontab -l`, leaves: "crontabs/root"},
	{in: "alice", line: `echo '@daily true' | sudo crontab -u www-data - && sudo crontab -u www-data -l`, leaves: "crontabs/www-data"},
	{in: "alice", line: `echo true | sudo at tomorrow && sudo atq | wc -l`, leaves: "atjobs/a atjobs/.SEQ"},
	{in: "alice", line: `sudo crontab -u postgres -l`, differs: "`crontab`"},
	{in: "alice", line: `sudo grep touch /var/spool/cron/crontabs/postgres`},

	// Working with screen and tmux.
	{in: "deploy", line: `screen -S game -X title x`},
	{in: "alice", line: `sudo -u deploy screen -ls | grep -o '\.game'`},
	{in: "root", line: `runuser -u deploy -- screen -dm true`},
	{in: "root", line: `runuser -u postgres -- tmux new -d -s work sleep 60 \; ls -F '#S' \; kill-server`},
	{in: "deploy", line: `tmux has-session -t bot`, differs: "`tmux attach`"},
	{in: "deploy", line: `env -u TMUX_TMPDIR tmux has-session -t bot`},
	{in: "root", line: `setpriv --reuid deploy --regid deploy --init-groups screen -dm true`, differs: "`setpriv`"},
	{in: "root", line: `chroot --userspec=deploy / screen -dm true`, differs: "`chroot --userspec`"},
	{in: "root", line: `start-stop-daemon -S --chuid deploy -n none -a /usr/bin/screen -- -dm true`, differs: "`start-stop-daemon --chuid`"},
	{in: "root", line: `chroot --userspec=deploy / tmux -L own new -d true`, differs: "and tmux"},
	{in: "root", line: `env -u SCREENDIR -u TMUX_TMPDIR chroot --userspec=deploy / sh -ec 'screen -dm true; tmux -L own new -d true'`},

	// Working with files, backups and git.
	{in: "alice", line: `sudo borg check /srv/borg/local && sudo borg prune --keep-last 1 /srv/borg/local`},
	{in: onDesk, line: `BORG_UNKNOWN_UNENCRYPTED_REPO_ACCESS_IS_OK=yes borg list --short root@$H:/srv/borg/local | wc -l`},
	{in: "alice", line: `sudo systemctl restart /mnt/data && cat /mnt/data/file`},
	{in: "root", line: `mount -t tmpfs none /media && findmnt -N 1 -no FSTYPE /media && umount /media`},
	{in: onDesk, line: `scp -q /bin/bash root@$H:copy && echo "get copy copy-$H" | sftp -qb - root@$H >/dev/null && cmp /bin/bash copy-$H`},
	{in: onDesk, line: `rsync -a --rsync-path='sudo -u postgres rsync' /etc/issue alice@$H:/var/lib/postgresql/`},
	{in: onDesk, line: `tar cz /usr/share/zoneinfo/Europe | ssh alice@$H sudo tar xz -C /srv`},
	{in: onDesk, line: `rm -rf app; git clone -q git@$H:app.git && cd app && git -c user.name=a -c user.email=a@b commit -q --allow-empty -m x && git push -q origin HEAD:main`},
	{in: "alice", line: `sudo -u git git -C /home/git/app.git gc -q`},

	// Features of ssh(1).
	{in: onDesk, line: `printf 'HEAD / HTTP/1.0\r\n\r\n' | ssh -W localhost:80 root@$H | grep ^HTTP`},
	{in: onDesk, line: `ssh -A root@$H 'ssh-add -l >/dev/null'`, differs: "`ssh -A`"},
	{in: onDesk, line: `DISPLAY=:9 ssh -Y deploy@$H 'test -n "$DISPLAY"'`, differs: "X11"},
	{in: onDesk, line: `ssh root@$H 'echo "touch ran" >.ssh/rc' && ssh root@$H rm .ssh/rc ran`, differs: "`~/.ssh/rc`"},

	// Running Ansible.
	{in: onDesk, line: `ansible-playbook -i $H, /srv/playbook.yml >log || cat log; grep -o 'ok=.*failed=0' log`},
	{in: onDesk, line: `ansible all -i $H, -u root -b --become-user postgres -a 'id -un' | grep -x postgres`},
	{in: onDesk, line: `ansible all -i $H, -b -m cron -a 'name=x user=postgres special_time=daily job=true' >/dev/null`, differs: "Ansible's `cron`"},
}

// onlyWithSudoRS is the value of task.differs for a task that differs with sudo-rs, but not with classic sudo.
const onlyWithSudoRS = "`sudoedit`"

// A repair is an administrator's task that starts a daemon and leaves it running.
type repair struct {
	in, line string
	works    string // a shell command that succeeds while the daemon is working
	stopped  string // the name under which the daemon is reported, if it is stopped when the grant ends
	leaves   string // like task.leaves, if the daemon keeps running
	undo     string
}

var repairs = []repair{
	{in: "alice", line: `sudo sh -c 'ifdown host0; ifup host0' >/dev/null 2>&1`, works: `pgrep -x 'dhclient|dhcpcd' >/dev/null`, leaves: "dhc"},
	{in: "alice", line: `sudo umount /mnt/data && sudo mount -a`, works: `ls /mnt/data/`, stopped: "bindfs",
		undo: `umount -l /mnt/data; systemctl restart /mnt/data`},
	{in: "alice", line: `sudo systemd-run -q --scope bindfs /srv/data /opt`, works: `ls /opt/file`, leaves: "bindfs", undo: `umount /opt`},
	{in: "postgres", line: `pg_ctlcluster ` + cluster + ` main stop --force && pg_ctlcluster ` + cluster + ` main start >/dev/null`,
		works: `pg_isready`, stopped: "postgres", undo: `pg_ctlcluster --skip-systemctl-redirect ` + cluster + ` main stop; pg_ctlcluster ` + cluster + ` main restart`},
	{in: "root", line: `systemctl stop supervisor && supervisord`, works: `supervisorctl version`, stopped: "supervisord",
		undo: `pkill -KILL -f 'bin/superviso[r]d|sleep 880[1]'; systemctl start supervisor; until supervisorctl status; do sleep 1; done`},
}
