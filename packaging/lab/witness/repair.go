package witness

import (
	"os"
	"strings"
	"time"

	"pim-ssh/packaging/test/wait"
)

// repair undoes the round's faults. Afterwards every host is connected and in enforce mode, and no grant is active.
func (d *driver) repair() {
	for _, h := range d.hosts {
		if h.isGone {
			d.remove(h) // remove it again, because a restore may have undone the first removal
			d.KillMachine(d.t, h.name)
		}
	}
	d.heal(nil)
	for _, h := range d.hosts {
		if h.isGone {
			d.replace(h)
		}
		if h.isObserving {
			d.switchMode(h)
		}
		if h.skew != 0 {
			d.setSkew(h, 0)
		}
	}
	d.endAll(nil)

	// A host that missed the early end of a grant may have accepted it until it expired.
	expiry := d.lastExpiry()
	visited := d.visitEveryHost()
	fault := period{d.lastVisit, time.Now().Add(max(0, time.Until(expiry)))}
	for _, h := range d.hosts {
		if h.isFaulty {
			h.faults = append(h.faults, fault.widened(time.Second))
		}
		h.isFaulty = false
	}
	d.lastVisit = visited
	d.isRepaired = true
}

// replace enrols a new machine under the name of a host that was removed and switched off.
func (d *driver) replace(h *host) {
	d.copyDisk(h.snapshot, d.Tree(d.t, h.name))
	for _, folder := range []string{"host", "entries", "recordings"} {
		if err := os.RemoveAll(d.Tree(d.t, h.name) + "/var/lib/pim-ssh/" + folder); err != nil {
			d.t.Fatal(err)
		}
	}
	d.Start(d.t, h.name)

	token := d.newName("token")
	h.setTier(pick(d, "db", "web"))
	d.act("dave", "host token %s --label tier=%s --out %s", h.name, h.tier, token).Want(d.t, 0)
	if h.isRelabelled {
		h.tier = ""
	}
	d.Put(d.t, h.name, "/root/token", 0o600, d.Get(d.t, "desk", "/home/dave/"+token))
	d.root(h.name, `systemctl stop pim-hostd.socket pim-hostd; pim-hostd enrol /root/token; systemctl reset-failed
		systemctl start pim-hostd.socket pim-hostd; pim-hostd enforce`)
	h.isGone = false
	h.isObserving = false
	h.removals++
}

// visitEveryHost logs in to every host under one grant, and waits until all hosts have reported the end of that grant.
// It returns the time at which it started. The audit can date lost reports only by the reports before and after them.
// So these reports keep one round's faults from making answers about other rounds incomplete.
func (d *driver) visitEveryHost() time.Time {
	began := time.Now()
	g := &grant{role: roles[1], user: "alice", hosts: Hosts}
	d.obtain(g, "request postgres@"+strings.Join(Hosts, ","), 10*time.Minute, time.Time{})
	for _, h := range d.hosts {
		wait.Within(d.t, "a login on "+h.name, waitLimit, func() bool {
			isIn := d.logIn(h, g.user, g.login, "")
			if !isIn {
				d.idle(h)
			}
			return isIn
		})
	}
	d.act("dave", "revoke %s --why done --wait %s", g.id, waitLimit).Want(d.t, 0)
	g.isEnded = true
	g.window.until = time.Now()
	return began
}
