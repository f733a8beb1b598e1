//go:build lab && slow

package lab

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/packaging/test/wait"
)

// smallRun is a shell command that shrinks a machine's /run, so that a test can fill it.
const smallRun = "mount -o remount,size=32m,nr_inodes=2000 /run"

// These commands exhaust a resource from inside a grant. Each has its own limit, in case the machine's limit is missing.
const (
	takePIDs = `perl -e '$SIG{TERM} = "IGNORE"; while (1) { $p = $n < 500 ? fork : undef;
		if (!defined $p) { select undef, undef, undef, 0.01 } elsif ($p) { $n++ } else { sleep 600; exit } }'`
	takeMemory = `perl -e '$SIG{TERM} = "IGNORE"; while (1) { if ($n >= 8) { wait; $n--; sleep 1 }
		if (fork // 1) { $n++ } else { $x = "x"; $x x= 32 << 20; sleep 600; exit } }'`
	takeDisk = `while :; do head -c 64M /dev/zero >>$TMUX_TMPDIR/big; touch $(seq -f $TMUX_TMPDIR/%g 2000); sleep 0.2; done`
)

// With all our processes dead, a window ends on time although the machine cannot start a process, or its holder takes
// all pids, all memory or all of /run. What needs a process is done as soon as one can start.
func TestGrantEndsOnTimeOnHostOutOfPIDsMemoryOrSpace(t *testing.T) {
	parallel(t)
	for _, c := range []struct{ name, limit, holder string }{
		{"no free pids", "pids:0", "sleep 600"},
		{"the holder takes all pids", "pids:60", takePIDs},
		{"the holder takes all memory", "memory:128", takeMemory},
		{"the holder fills run", "", takeDisk},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newGroupHostLab(t, 1)
			host := s.hosts[0]
			key := newKey(t)
			s.root(t, host, smallRun).Want(t, 0)
			d := s.deployment.Dossier("alice", "db-admin", hostName(host), 600, key, "bob")
			s.awaitGrant(t, host, s.addGrantProof(t, host, d))
			s.startSleep(t, host, "7931")
			s.Put(t, host, "/srv/holder", 0o755, []byte("trap '' TERM HUP; until [ -e /var/lib/go ]; do sleep 0.2; done\n"+
				c.holder+"\nwhile :; do :; done\n"))
			s.root(t, host, "ssh "+strings.Join(s.putKey(t, host, "k", key, s.deployment.Certificate(d, key, nil)), " ")+
				" postgres@localhost 'setsid -f bash /srv/holder >/dev/null 2>&1 </dev/null'").Want(t, 0)
			group := s.grantGroup(t, host, "site")
			s.asAlice(t, host, "setsid -f sleep 7932 >/dev/null 2>&1 </dev/null").Want(t, 0)

			_, groupGrant := s.endIn(t, host, group, s.windowLeft()+5)
			_, grant := s.endSoon(t, host, d)
			s.killEverything(t, host)
			if c.limit != "" {
				s.Break(t, host, c.limit)
			}
			if err := os.WriteFile(filepath.Join(s.Tree(t, host), "var/lib/go"), nil, 0o644); err != nil {
				t.Fatal(err)
			}
			if countInUnit(grant.Stem) < 3 {
				t.Fatal("the window was over before the machine was exhausted")
			}
			until(max(grant.Until, groupGrant.Until), endsBy)
			if n := countInUnit(grant.Stem) + countInUnit(groupGrant.Stem); n > 0 {
				t.Errorf("%d processes are alive 5 s after the end", n)
			}

			s.Repair(t, host)
			var left string
			if !wait.Poll(timeout, func() bool {
				left = s.root(t, host, "systemctl list-units --all --no-legend --plain 'pim-g-*'; "+
					"find /run/pim-ssh/sudoers.d /run/pim-ssh/members /run/userdb -mindepth 1").Out
				return left == ""
			}) {
				t.Errorf("left after processes can start again:\n%s", left)
			}
		})
	}
}

// countInUnit counts the processes in a grant's unit. It works from outside the machine, which may be unable to start a
// process.
func countInUnit(stem broker.Stem) (n int) {
	paths, _ := filepath.Glob("/proc/[0-9]*/cgroup") // the pattern is well formed
	for _, path := range paths {
		if text, _ := os.ReadFile(path); strings.Contains(string(text), "/"+stem.Unit()) {
			n++
		}
	}
	return n
}

// Grants open, start sessions and end while /run has no space and no inodes, and D-Bus and logind are stopped. So does
// a grant whose unit somebody stopped, although its timers still refer to that unit.
func TestGrantWorksWithRunDirectoryFullAndDBusStopped(t *testing.T) {
	parallel(t)
	s := newGroupHostLab(t, 1)
	host := s.hosts[0]
	s.Break(t, host, "logind:stopped", "dbus:stopped")
	s.root(t, host, smallRun+" && mkdir /run/filler && cd /run/filler && ! head -c 64M /dev/zero >big && ! touch $(seq 2000)").Want(t, 0)
	d := s.deployment.Dossier("alice", "db-admin", hostName(host), 600, newKey(t), "bob")
	stem := s.addGrantProof(t, host, d)
	s.awaitGrant(t, host, stem)
	s.root(t, host, "systemctl stop "+stem.Unit()+" && systemctl restart pim-hostd").Want(t, 0)
	s.awaitGrant(t, host, stem)
	s.startSleep(t, host, "7933")
	s.grantGroup(t, host, "site")
	s.asAlice(t, host, "cat "+siteFile).Want(t, 0)
	s.revoke(t, host, d)
	s.awaitNoProcess(t, host, " sleep 7933$")
	wait.Within(t, "the grant's units to be gone", timeout, func() bool {
		return s.root(t, host, "systemctl list-units --all --no-legend --plain '"+stem.Principal()+"*'").Out == ""
	})
}
