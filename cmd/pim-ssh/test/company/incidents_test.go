//go:build root && slow

package company

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"strings"
	"time"
)

// This file has the steps in which hosts and brokers are cloned, go offline, revert to a snapshot, or have a wrong clock.

func oneOf(variants ...func(*company)) func(*company) {
	return func(c *company) { variants[c.choices.IntN(len(variants))](c) }
}

func (c *company) anyBroker() *companyBroker { return c.brokers[c.pick("b1", "b2", "b3")] }

// openGrant has a random engineer get a grant and log in. No other step runs meanwhile.
func (c *company) openGrant() (pc *computer, a access) {
	pc = c.as(c.pick(c.engineers...))
	c.withoutOverlap(func() { a = c.requestAndLogIn(pc, "request") })
	c.checkHostList() // this also makes the operator request their role
	return pc, a
}

func (c *company) checkAccessWorks() {
	wasBusy := maps.Clone(c.busy)
	c.withoutOverlap(func() { c.access(c.as("zoe")) })
	c.busy = wasBusy
}

// awaitOutput repeats a command as the operator until its output matches a pattern, and returns the match.
func (c *company) awaitOutput(line, pattern string) (found string) {
	c.await(line+" does not say: "+pattern, func() error {
		o := c.as(c.operator).start(line).wait()
		found = regexp.MustCompile(pattern).FindString(o.String())
		if found == "" {
			return errors.New(o.String())
		}
		return nil
	})
	return found
}

// hostDisk is a shell expression for the files that a host keeps across a reboot.
const hostDisk = "host $(find . -maxdepth 1 -name 'blocked*')"

// cloneHost copies the disk of a host that has an open grant, and enrols the copy as a new host. In half of the cases,
// the copy first runs with the original's identity.
func (c *company) cloneHost() {
	c.markReached("a host is cloned")
	pc, a := c.openGrant()
	original := a.host
	c.awaitReports(original)
	original.stop()
	clone := c.newMachine(c.newName("copy"), "test")
	clone.isClone = true
	c.trace("# %s is a clone of %s", clone.name, original.name)
	shell(c.t, original.Dir, "cp -a "+hostDisk+" "+clone.Dir)
	original.switchOn()
	runsAsItIs := c.choices.IntN(2) == 0
	if runsAsItIs {
		c.markReached("a clone runs beside its original")
		c.expectAlerts("reports_missing host_finding")
		newKey := clone.key
		clone.key = original.key
		clone.machineID = original.machineID
		clone.BootID = c.newName("boot")
		clone.start()
		c.await("the clone does not connect", func() error { return clone.admits(a.certificate) })
		clone.stop()
		clone.key = newKey
		c.advanceClocks(20 * time.Minute) // the original reports the clone for 15 minutes
		clone.Clock.Pass(20 * time.Minute)
	}
	c.addMachine(clone)
	// The new enrolment shows a gap for the reports that the old one had not sent.
	if unsent, _ := filepath.Glob(clone.Dir + "/host/unsent-*"); len(unsent) > 0 {
		c.markReached("a clone has unsent reports")
		c.history.losses = append(c.history.losses, loss{period{clone.installed, c.now()}, clone})
	}
	c.checkAdmitted(pc, a)
	if clone.admits(a.certificate) == nil {
		c.fail("a clone keeps the grants of its original", a.id)
	}
	pc.do("cancel %s", a.id)
	c.checkEnds(a)
	if runsAsItIs {
		c.auditLoss(original, clone.installed)
	}
}

func (c *company) cloneBroker() {
	c.markReached("a broker is cloned")
	original := c.anyBroker()
	clone := c.newBroker(original.name)
	c.brokers[original.name] = original
	clone.listenAt(c.newAddress() + ":7443")
	original.stop()
	shell(c.t, original.dir, "cp -a data chat "+clone.dir)
	original.start()
	cmd := clone.command("run --config broker.yaml")
	defer time.AfterFunc(time.Minute, func() { _ = cmd.Process.Kill() }).Stop()
	if output, _ := cmd.CombinedOutput(); !strings.Contains(string(output), "another machine is running as broker") {
		c.fail("a broker's clone does not stop", string(output))
	}
	c.checkCluster()
}

// rollBackHost reverts a host to a snapshot from before a grant was cancelled. Another step may run in between.
func (c *company) rollBackHost() {
	c.markReached("a host goes back to a snapshot")
	c.expectAlerts("reports_missing host_finding")
	pc, a := c.openGrant()
	h := a.host
	takenAt := c.now()
	h.stop()
	shell(c.t, h.Dir, "mkdir snapshot; cp -a "+hostDisk+" snapshot")
	h.switchOn()
	pc.do("cancel %s", a.id)
	c.checkEnds(a)
	c.meanwhile()
	c.useConsoleOffline(h)
	c.trace("# %s goes back to its snapshot", h.name)
	h.stop()
	shell(c.t, h.Dir, "rm -r run "+hostDisk+"; mv snapshot/* .; mv snapshot run")
	h.BootID = c.newName("boot")
	h.switchOn()
	c.checkEnds(a)
	c.auditLoss(h, takenAt)
}

// workOffline opens sessions on a disconnected host, and switches it off before it can report them. The host may then be
// wiped and replaced.
func (c *company) workOffline() {
	since := c.now()
	pc, a := c.openGrant()
	h := a.host
	c.awaitReports(h)
	h.goOffline()
	pc.do("cancel %s", a.id)
	c.history.find(grantID(a.id)).hosts = []string{h.name} // the grant has ended on the other hosts
	c.advanceClocks(10 * time.Minute)
	c.trace("%s$ ssh root@%s", pc.owner, h.name)
	c.openSession(a)
	c.useConsoleOffline(h)
	h.stop()
	c.advanceClocks(anyOf(c, time.Hour, 3*day))
	if h.pool != nil || c.choices.IntN(3) == 0 {
		c.markReached("a silent host holds reports")
		c.askAboutIncident(since)
		return
	}
	c.markReached("a host is wiped while offline")
	c.operate("host remove %s --why wiped", h.name)
	h.removed = c.now()
	delete(c.hosts, h.name)
	c.addHost(h.name, h.tier)
	c.auditLoss(h, since)
}

// useConsoleOffline disconnects a host, waits until all grants have expired, and logs in at its console.
func (c *company) useConsoleOffline(h *companyHost) {
	h.goOffline()
	c.advanceClocks(anyOf(c, 10*time.Hour, 20*time.Hour))
	c.useConsole(h)
}

// snapshotDisks copies the data of these brokers, and returns a function that reverts them to the copy.
func (c *company) snapshotDisks(names ...string) (goBack func()) {
	whileStopped := func(script string) {
		c.trace("%s# %s", names, script)
		for _, name := range names {
			c.brokers[name].stop()
		}
		for _, name := range names {
			shell(c.t, c.brokers[name].dir, script)
			c.brokers[name].start()
		}
	}
	whileStopped("rm -rf snapshot; cp -a data snapshot")
	return func() { whileStopped("rm -r data; cp -a snapshot data") }
}

func (c *company) rollBackBroker() {
	c.markReached("a broker goes back to a snapshot")
	c.expectAlerts("record_contradicted") // raised if a host connects before the broker catches up
	goBack := c.snapshotDisks(c.anyBroker().name)
	c.checkCluster()
	if !c.meanwhile() {
		c.checkAccessWorks()
	}
	goBack()
	c.checkCluster()
	c.checkAccessWorks()
}

// rollBackCluster reverts all brokers to a snapshot from before a grant was cancelled, and then recovers with a restore.
func (c *company) rollBackCluster() {
	c.markReached("all brokers go back to a snapshot")
	c.expectAlerts("record_contradicted")
	pc, a := c.openGrant()
	takenAt := c.now()
	goBack := c.snapshotDisks("b1", "b2", "b3")
	pc.do("cancel %s", a.id)
	c.checkEnds(a)
	c.awaitNewestCheckpoint(a.host)
	goBack()
	c.advanceClocks(time.Minute) // a host checks a longer audit log once a minute
	c.awaitOutput("host show "+a.host.name, `record_not_believed.*\n.*try: pim-ssh audit verify`)
	c.as(c.operator).do("cluster backup %s --to %s", c.newName("../backup"), c.backupTo)
	c.checkEnds(a)
	c.restoreFromDisk(`--despite "went back to a snapshot"`, takenAt)
}

func (c *company) restoreFromDisk(flags string, lostSince time.Time) {
	for _, b := range c.brokers {
		b.stop()
	}
	file := c.newName(c.dir + "/export")
	c.anyBroker().do("export %s --to %s --config broker.yaml", file, c.backupTo)
	c.backedUpAt = c.now()
	c.restoreFrom(file+" "+flags, lostSince)
}

func (c *company) anyJump() time.Duration {
	return []time.Duration{9 * time.Hour, 365 * day, -9 * time.Hour, -365 * day}[c.choices.IntN(4)]
}

// jumpHostClock restarts a host with a wrong clock during a grant, and later corrects the clock.
func (c *company) jumpHostClock() {
	c.markReached("a host's clock jumps")
	c.expectAlerts("reports_missing")
	pc, a := c.openGrant()
	h := a.host
	by := c.anyJump()
	c.trace("# the clock of %s moves by %s", h.name, by)
	jumpedAt := c.now()
	h.stop()
	h.Clock.Set(by, 0)
	h.start()
	c.awaitOutput("host show "+h.name, "clock")
	pc.do("cancel %s", a.id)
	c.trace("# the clock is corrected")
	h.Clock.Set(-by, 0)
	c.advanceClocks(time.Minute)
	c.checkHostList()
	c.checkEnds(a)
	c.auditLoss(h, jumpedAt)
}

func (c *company) skewBroker(name string, by time.Duration) {
	c.trace("# the clock of %s moves by %s", name, by)
	c.brokers[name].clock.Add(int64(by))
}

func (c *company) jumpBrokerClock() {
	c.markReached("a broker's clock jumps")
	b := c.anyBroker()
	by := c.anyJump()
	c.skewBroker(b.name, by)
	c.awaitOutput("cluster status --json", fmt.Sprintf(`(?s)"leader":"b[^%c]".*clock of %s`, b.name[1], b.name))
	c.checkAccessWorks()
	c.skewBroker(b.name, -by)
	c.checkCluster()
}

// jumpClusterClock moves every broker's clock ahead until they log a grant's expiry with a future date. It then corrects
// the clocks, and recovers with a restore.
func (c *company) jumpClusterClock() {
	c.markReached("all brokers' clocks jump")
	_, a := c.openGrant()
	by := c.anyJump().Abs()
	for name := range c.brokers {
		c.skewBroker(name, by)
	}
	expiry := regexp.MustCompile(`event=\S*(?i:lapsed|expired).*` + a.id[2:])
	for _, b := range c.brokers {
		c.await("the grant does not expire", func() error {
			if !expiry.MatchString(b.log.String()) {
				return errors.New(b.log.String())
			}
			return nil
		})
	}
	for name := range c.brokers {
		c.skewBroker(name, -by)
	}
	c.awaitOutput("cluster status", namesTheRestore)
	c.restoreFromDisk("", c.now())
}
