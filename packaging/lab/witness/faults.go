package witness

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"time"

	"pim-ssh/packaging/test/wait"
)

// host is the driver's view of one host name. After a host is removed, a new machine is enrolled under the same name.
type host struct {
	name        string
	snapshot    string        // a directory with a copy of its disk from the start of the round
	skew        time.Duration // how far its clock is off, as seen by break-glass logins
	isCut       bool          // it is disconnected from the broker, but users can still reach it
	isSilent    bool          // the broker has noticed that it is disconnected
	isObserving bool
	isGone      bool // it was removed or wiped
	isFaulty    bool // it had a fault in the current round
	removals    int

	tier         string   // its current tier label; empty if it has none, or if the driver cannot know
	tiers        []string // every tier label that it may have had during the run
	isRelabelled bool     // the policy may override the label in its enrolment

	faults    []period    // answers that overlap these periods may be incomplete
	observed  []time.Time // the times at which it switched to observe mode
	lossTimes []time.Time // when it was disconnected, lost its disk or was removed, unless it was known to be silent
}

func (h *host) setTier(tier string) {
	h.tier = tier
	h.tiers = append(h.tiers, tier)
}

// faults lists the kinds of fault, in stages that run in this order. Disconnecting comes first, because it makes the
// other faults harder to detect. Wiping and removing come last, because nothing can happen on the host afterwards.
var faults = [][]step{
	{{70, (*driver).cut}},
	{{45, (*driver).restore}, {35, (*driver).skewDate}, {15, (*driver).rollBack}, {15, (*driver).relabel},
		{15, (*driver).switchMode}, {10, (*driver).heal}, {10, (*driver).cut}, {5, (*driver).remove}, {30, (*driver).endAll}},
	{{20, (*driver).wipe}, {15, (*driver).remove}},
}

// chooseFaults picks the faults for one round. They are ordered by stage, and randomly within each stage.
func (d *driver) chooseFaults() (chosen []step) {
	for _, stage := range faults {
		for _, i := range d.random.Perm(len(stage)) {
			if d.happens(stage[i].percent) {
				chosen = append(chosen, stage[i])
			}
		}
	}
	return chosen
}

// hostSetup is a script that prepares a host. It adds an account whose name is not valid in a report. It also wraps
// date, so that the break-glass script sees a clock that is off by the number of seconds in /opt/skew.
const hostSetup = `useradd -r 'odd$'; echo 0 >/opt/skew; cp /usr/bin/date /opt/date; cat >/usr/bin/date.new <<'END'
#!/bin/sh
if grep -q pim-ssh/enter /proc/$PPID/cmdline; then set -- -d "$(cat /opt/skew) seconds" "$@"; fi
exec /opt/date "$@"
END
chmod +x /usr/bin/date.new; mv /usr/bin/date.new /usr/bin/date`

func (d *driver) setUp() {
	for _, name := range Hosts {
		h := &host{name: name, snapshot: d.t.TempDir()}
		h.setTier(find(`^(db|web)`, name))
		d.hosts = append(d.hosts, h)
		d.root(name, hostSetup)
	}
	d.root("desk", "install -o dave -m 600 /root/custodians/c1 /root/custodians/c3 /home/dave/")
	d.As(d.t, "dave", "sh", "-c", "pim-ssh audit keygen --quiet backup.key >backup.pub").Want(d.t, 0)
	d.visitEveryHost()
}

// takeBackups backs up the broker and copies each host's disk, for restore and rollBack to return to.
func (d *driver) takeBackups() {
	d.backup = d.newName("backup")
	d.act("dave", "cluster backup %s --to %s", d.backup, d.Get(d.t, "desk", "/home/dave/backup.pub")).Want(d.t, 0)
	for _, h := range d.hosts {
		d.copyDisk(d.Tree(d.t, h.name), h.snapshot)
	}
}

// copyDisk copies the directories that pim-ssh changes. It retries, because a running machine may delete a file
// meanwhile.
func (d *driver) copyDisk(from, to string) {
	const script = `mkdir -p "${2:?}/var/lib"; for dir in etc var/lib/pim-ssh; do rm -rf "$2/$dir"; cp -a "$1/$dir" "$2/$dir"; done`
	err := wait.Retry(waitLimit, func() error {
		return exec.Command("sh", "-ec", script, "-", from, to).Run()
	})
	if err != nil {
		d.t.Fatalf("cannot copy %s: %v", from, err)
	}
}

// noteLoss records that the host suffered a fault that may have lost its latest reports.
func (d *driver) noteLoss(h *host, what string) {
	d.logf("%s: %s", h.name, what)
	d.counts["faults: "+what]++
	h.isFaulty = true
	if !h.isSilent {
		h.lossTimes = append(h.lossTimes, time.Now())
	}
}

// cut disconnects the host from the broker, and usually waits until the broker has noticed.
func (d *driver) cut(h *host) {
	if h.isCut {
		return
	}
	d.CutTo(d.t, "b1", h.name)
	d.CutTo(d.t, h.name, "b1")
	h.isCut = true
	d.noteLoss(h, "cut off")
	if d.happens(70) {
		wait.Within(d.t, h.name+" to be shown as silent", waitLimit, func() bool {
			d.idle(h)
			return strings.Contains(d.pim("dave", "host show %s", h.name).Out, "silent")
		})
		h.isSilent = true
	}
}

// heal reconnects all hosts.
func (d *driver) heal(*host) {
	d.logf("reconnecting all hosts")
	d.Heal(d.t, "b1")
	for _, h := range d.hosts {
		if h.isCut && !h.isGone { // a replacement machine starts with a working link
			d.Heal(d.t, h.name)
		}
		h.isCut = false
		h.isSilent = false
	}
}

// restore restores the broker from the backup that was taken at the start of the round.
func (d *driver) restore(*host) {
	file := d.newName("restore")
	d.root("b1", "systemctl stop pim-brokerd; cd /var/lib/pim-ssh/broker; rm -rf disk raft.db events.db events snapshots")
	d.act("dave", "cluster restore %s --identity backup.key --why fire --yes --out %s --custodian c1 --custodian c3", d.backup, file).Want(d.t, 0)
	d.Put(d.t, "b1", "/root/restore", 0o600, d.Get(d.t, "desk", "/home/dave/"+file))
	d.root("b1", "pim-brokerd restore /root/restore; systemctl reset-failed; systemctl start pim-brokerd")
	wait.Within(d.t, "the restored broker", waitLimit, func() bool { return d.pim("dave", "host list").Code == 0 })

	d.counts["faults: restored"]++
	d.restores = append(d.restores, time.Now())
	for _, h := range d.hosts {
		h.isFaulty = true
		if h.isRelabelled {
			h.tier = ""
		}
	}
	for _, g := range d.grants {
		g.isEnded = true
	}
	d.idle(nil)
}

// rollBack cuts a host's power, and boots it with its disk from the start of the round.
func (d *driver) rollBack(h *host) {
	d.KillMachine(d.t, h.name)
	d.noteLoss(h, "rolled back")
	// The host forgets its break-glass sessions, so it may never report that one of them ended.
	if slices.ContainsFunc(d.uses, func(u *use) bool { return u.host == h && u.kind == byBreakglass && u.at.until.After(d.lastVisit) }) {
		h.faults = append(h.faults, period{time.Now(), forever})
	}
	d.copyDisk(h.snapshot, d.Tree(d.t, h.name))
	d.Start(d.t, h.name)
	d.AwaitSSHD(d.t, h.name)
	h.isObserving = false
}

// wipe destroys a host, along with any reports that it has not sent yet. The operator removes the host either now or at
// the end of the round.
func (d *driver) wipe(h *host) {
	d.KillMachine(d.t, h.name)
	d.noteLoss(h, "wiped")
	h.isGone = true
	if d.happens(50) {
		d.remove(h)
	}
}

func (d *driver) remove(h *host) {
	d.act("dave", "host remove %s --why retired --yes", h.name)
	d.noteLoss(h, "removed")
	h.isGone = true
}

// retire removes a healthy host. That is not a fault, so it then checks that an answer about the whole run is still
// verified.
func (d *driver) retire(h *host) {
	d.act("dave", "host remove %s --why retired --yes", h.name).Want(d.t, 0)
	h.isGone = true
	wait.Within(d.t, "the removal in the audit log", waitLimit, func() bool {
		return strings.Contains(d.pim("frank", "audit export --host %s", h.name).Out, "HostRemoved")
	})
	d.ask(question{period: period{d.began, forever}})
}

func (d *driver) relabel(h *host) {
	tier := pick(d, "db", "web")
	if d.act("dave", "host label --yes %s tier=%s", h.name, tier).Code == 0 {
		h.setTier(tier)
		h.isRelabelled = true
	}
	d.counts["faults: relabelled"]++
	h.isFaulty = true
}

func (d *driver) switchMode(h *host) {
	mode := "observe"
	if h.isObserving {
		mode = "enforce"
	}
	d.root(h.name, "pim-hostd "+mode)
	d.AwaitSSHD(d.t, h.name)
	d.logf("%s: pim-hostd %s", h.name, mode)
	d.counts["faults: switched mode"]++
	h.isFaulty = true
	h.isObserving = !h.isObserving
	if h.isObserving {
		h.observed = append(h.observed, time.Now())
		d.idle(h)
	}
}

// skewDate makes the host's clock wrong for break-glass logins, by a random amount.
func (d *driver) skewDate(h *host) {
	d.setSkew(h, pick(d, -3*time.Hour, -3*time.Hour, -400*24*time.Hour, -time.Minute, 3*time.Hour))
	d.counts["faults: wrong date"]++
	// With a slow clock, the host's sessions are dated back into this period.
	h.faults = append(h.faults, period{time.Now().Add(min(h.skew, 0) - time.Second), time.Now()})
	h.isFaulty = true
}

func (d *driver) setSkew(h *host, skew time.Duration) {
	d.logf("%s: its date is wrong by %s", h.name, skew)
	d.root(h.name, fmt.Sprintf("echo %.0f >/opt/skew", skew.Seconds()))
	h.skew = skew
}
