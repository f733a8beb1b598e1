//go:build root && slow

package company

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/readiness"
	"pim-ssh/cmd/pim-ssh/test/clitest"
)

// checkAdmitted checks that ssh would get the host's key and that the host accepts the certificate. It then opens and
// closes a session.
func (c *company) checkAdmitted(pc *computer, a access) {
	if known := pc.do("known-hosts %s", a.host.name); !strings.Contains(known.stdout, string(a.host.key)) {
		c.fail("ssh does not get the host's key", known)
	}
	c.trace("%s$ ssh root@%s", pc.owner, a.host.name)
	c.await("a user with a grant cannot log in", func() error { return a.host.admits(a.certificate) })
	c.openSession(a)
}

// checkEnds waits until every online host refuses the certificate and has reported the end of the grant.
func (c *company) checkEnds(a access) {
	c.await("access does not end", func() error {
		for _, h := range c.onlineHosts() {
			if g, _ := h.ledger.Lookup(broker.RequestID(a.id).Stem()); g.Unreported || h.admits(a.certificate) == nil {
				return fmt.Errorf("%s on %s", a.id, h.name)
			}
		}
		return nil
	})
	c.noteEnded(a.id)
}

func (c *company) checkChatHas(text string) {
	c.await("no notification arrived, although doctor reported no problem", func() error {
		if !strings.Contains(c.chat.messages.String(), text) {
			return errors.New(text)
		}
		return nil
	})
}

// checkCluster waits until cluster status shows exactly the running brokers as voters.
func (c *company) checkCluster() (shown api.Cluster) {
	steward := c.as(c.operator)
	c.await("cluster status is wrong", func() error {
		o := steward.try("cluster status --json")
		if o.code != 0 {
			return o.err()
		}
		shown = decodeLines[api.Cluster](c, o)[0]
		var voters []string
		for _, b := range shown.Brokers {
			if b.Membership == api.MembershipLeaving || (b.Membership == api.MembershipVoter && b.Reachable) {
				voters = append(voters, string(b.Name))
			}
		}
		if c.brokers[string(shown.Leader)] == nil || !slices.Equal(voters, slices.Sorted(maps.Keys(c.brokers))) {
			return errors.New(o.String())
		}
		return nil
	})
	return shown
}

type listedHost struct {
	Name         string
	Labels       map[string]string
	HostKeys     []statement.Key
	Addresses    []string
	Fresh, Ready bool
	ReportedAt   time.Time
	FindingCount int
}

// checkHostList waits until host list shows every online host as ready, with the right key, labels and address, and shows
// no host that the company does not have.
func (c *company) checkHostList() (listed []listedHost) {
	c.await("host list is wrong", func() error {
		o := c.operate("host list --json")
		listed = decodeLines[listedHost](c, o)
		ready := 0
		withFinding := ""
		for _, shown := range listed {
			h := c.hosts[shown.Name]
			if h == nil || !slices.Contains(shown.HostKeys, h.key) || shown.Labels["tier"] != h.tier || shown.Labels["rack"] != c.racks[h.name] {
				return errors.New(o.String())
			}
			if h.isOnline && shown.Fresh && shown.Ready && h.ledger.Host().Labels["tier"] == h.tier && slices.Contains(shown.Addresses, h.address) {
				ready++
			} else if h.isOnline && shown.FindingCount > 0 {
				withFinding = shown.Name
			}
		}
		if withFinding != "" {
			c.repeatLostBlock(withFinding)
		}
		if ready != len(c.onlineHosts()) {
			c.runPoolTimers()
			return errors.New(o.String())
		}
		return nil
	})
	return listed
}

// repeatLostBlock blocks a key again if host show suggests it, which it does when the brokers have lost the block.
func (c *company) repeatLostBlock(host string) {
	operator := c.as(c.operator)
	if hint := regexp.MustCompile(`block SHA256:\S+ --why …`).FindString(operator.do("host show %s", host).stdout); hint != "" {
		c.markReached("a host names a lost block")
		c.repeatBlock(hint)
	}
}

// followDoctor applies the fixes that doctor suggests until it reports nothing missing that the simulation can fix.
func (c *company) followDoctor() {
	operator := c.as(c.operator)
	c.await("doctor still reports a problem", func() error {
		for _, r := range decodeLines[readiness.Result](c, operator.do("doctor --json")) {
			// The simulation has no sshd for a drill, and its users keep their Ed25519 keys.
			isIntended := (r.Check == "threshold" && c.threshold == 1) || r.Check == "drill" || r.Check == "key-types"
			// These are about the moment, and the steps that cause them have their own checks.
			isIntended = isIntended || slices.Contains([]string{"cluster", "hosts", "alerts", "reviews", "inbox"}, r.Check)
			if r.Check == "fork" && strings.HasPrefix(r.Summary, "no contact with") {
				if len(c.onlineHosts()) == len(c.hosts) {
					return fmt.Errorf("every host is on, but doctor says: %s", r.Summary)
				}
				continue
			}
			if r.State == "missing" && !isIntended {
				c.fix(operator, r)
				return fmt.Errorf("the check %s still fails: %+v", r.Check, r)
			}
		}
		return nil
	})
}

func (c *company) fix(operator *computer, r readiness.Result) {
	c.markReached("doctor: " + r.Check)
	if r.Check == "backups" {
		c.backUp()
		return
	}
	for name, b := range c.brokers {
		if r.Check == "notifications" && strings.Contains(r.Summary, name) && !clitest.Exists(b.dir+"/chat") {
			b.addCredential()
			b.stop()
			b.start()
			c.checkCluster()
			return
		}
	}
	for _, s := range r.Steps {
		c.withoutOverlap(func() { c.revise(operator, "%s", strings.TrimPrefix(s.Command, "pim-ssh ")) })
	}
}

// review is the periodic check by the operator and the auditor. They check hosts, doctor, eligibility and alerts, and
// then archive, verify and query the audit log.
func (c *company) review() {
	c.advanceClocks(2 * day)
	dueAt := c.now()
	c.await("host list shows a machine as ready that is switched off", func() error {
		for _, shown := range c.checkHostList() {
			if shown.Ready && !c.hosts[shown.Name].isOnline {
				return errors.New(shown.Name)
			}
		}
		return nil
	})
	for _, h := range c.hosts {
		h.switchOn()
	}
	c.awaitDailyReports(dueAt)
	c.followDoctor()
	for _, name := range append(slices.Clone(c.leavers), c.operator) {
		if o := c.as(name).try("request root@db1 --why curious --no-wait"); o.code == 0 {
			c.fail("a user who is not eligible can request the role", o)
		}
	}
	c.checkAlerts()
	if o := c.as(c.operator).do("audit archive --drop"); strings.Contains(o.String(), "may now drop") {
		c.markReached("brokers drop events")
		c.await("a broker keeps archived events", func() error {
			for _, b := range c.checkCluster().Brokers {
				if b.Membership == api.MembershipVoter && b.First == 0 {
					return errors.New(b.NotDropped)
				}
			}
			return nil
		})
	}
	c.as("frank").do("audit verify")
	c.askBetweenGaps()
	c.askQuestions(8, c.setUpAt)
}

// alertsOfTheSimulation lists the alert rules that the simulation itself triggers: its approvers respond instantly,
// nothing runs between steps, and its brokers share a disk with other tests.
const alertsOfTheSimulation = "fast_approval same_pair first_use many_activations unusual_hour unused_role " +
	"host_silent backup_overdue disk_filling"

type openAlert struct {
	At         time.Time
	Rule, Text string
}

// checkAlerts fails the test if an alert that was raised after setup is open, and no step accounts for it.
func (c *company) checkAlerts() {
	for _, alert := range decodeLines[openAlert](c, c.as(c.operator).do("alerts --json")) {
		isAboutExpiry := c.hasExpired && strings.Contains(alert.Text, "policy_expired")
		isAboutDrill := strings.Contains(alert.Text, "drill is overdue") // the simulation has no sshd, so it cannot run a drill
		if alert.At.After(c.setUpAt) && !isAboutExpiry && !isAboutDrill && !slices.Contains(c.expectedAlerts, alert.Rule) {
			c.fail("an unexpected alert is open: "+alert.Rule, alert.Text)
		}
	}
}
