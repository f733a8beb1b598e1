//go:build root && slow

package company

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
)

// incident is a small company for the scripted tests in this file, such as brokers that revert to a snapshot or have a
// wrong clock.
type incident struct {
	*company
	runbook string
}

// newIncident starts brokers that wait for their first policy, and returns their join codes.
func newIncident(t *testing.T, program string, brokers ...string) (c incident, codes []string) {
	guide, err := os.ReadFile("../../../../packaging/doc/operate/backup.md")
	if err != nil {
		t.Fatal(err)
	}
	c.company = newCompany(t, program)
	c.runbook = regexp.MustCompile(`(?s)## Restore from a broker's disk.*?Done when`).FindString(string(guide))
	c.operator = "dave"
	c.newComputer("dave")
	for _, name := range brokers {
		b := c.newBroker(name)
		codes = append(codes, joinCode.FindString(b.do("setup --name %s --address %s --config broker.yaml", name, b.address)))
		b.addCredential()
		b.start()
	}
	return c, codes
}

// smallDeployment sets up a deployment with one admin, dave, and one host, db1. It also returns dave's computer.
func smallDeployment(t *testing.T, program string, brokers ...string) (incident, *computer) {
	c, codes := newIncident(t, program, brokers...)
	dave := c.as("dave")
	dave.do("init %s --person dave", codes[0])
	if len(codes) > 1 {
		dave.do("cluster add %s", strings.Join(codes[1:], " "))
	}
	for _, custodian := range []string{"c1", "c2", "c3"} {
		dave.do("breakglass keygen %s --no-passphrase", custodian)
	}
	dave.do("breakglass custodians c1.pub c2.pub c3.pub")
	c.addHost("db1", "prod")
	c.backupTo = strings.TrimSpace(dave.do("audit keygen ../backup.key").stdout)
	return c, dave
}

// logInAsAdmin has dave request root on db1 and log in. The first policy needs no approval for that.
func (c incident) logInAsAdmin() access {
	dave := c.as("dave")
	granted := dave.do(`request root@db1 --why "%s is open"`, c.newName("INC-"))
	stem := regexp.MustCompile(`[rg]-([a-z2-7]{26})`).FindStringSubmatch(granted.stdout)[1]
	a := access{id: "r-" + stem, host: c.hosts["db1"], certificate: dave.do("access cert r-%s", stem).stdout}
	c.history.accesses = append(c.history.accesses, &realAccess{id: grantID(a.id)})
	c.checkAdmitted(dave, a)
	return a
}

func (c incident) revoke(a access) {
	c.as("dave").do("revoke %s --no-wait", a.id)
	c.checkEnds(a)
}

// expect repeats a command as dave until it exits with code and its output matches pattern.
func (c incident) expect(line string, code int, pattern string) {
	c.t.Helper()
	c.await(fmt.Sprintf("%s does not exit with %d and %q", line, code, pattern), func() error {
		p := c.as("dave").start(line)
		exited := <-p.exited
		o := p.output()
		o.code = exited
		if exited != code || !regexp.MustCompile("(?s)"+pattern).MatchString(o.String()) {
			return errors.New(o.String())
		}
		c.trace("%s", o.stderr)
		return nil
	})
}

// awaitNewestCheckpoint reconnects a host until it has saved the newest audit log checkpoint. A host that stays connected
// saves one only once a minute.
func (c *company) awaitNewestCheckpoint(h *companyHost) {
	events := c.checkCluster().Events
	c.await("the host does not save the checkpoint", func() error {
		if seen, _ := h.ledger.SeenAuditLog(); seen.Size >= events {
			return nil
		}
		h.disconnect()
		h.connect()
		return fmt.Errorf("it has fewer than %d events", events)
	})
}

// followRunbook runs the commands of "Restore from a broker's disk" in packaging/doc/operate/backup.md.
func (c incident) followRunbook(afterSnapshot bool) {
	c.isRestoring = true
	dir := c.newDir("restore")
	text := strings.NewReplacer("\\\n", "", "age1…", c.backupTo, "~/", "../", "b1.backup", dir+"/b1.backup",
		"disk-epoch", dir+"/disk-epoch").Replace(c.runbook)
	if !afterSnapshot {
		text = regexp.MustCompile(`--despite ".*"`).ReplaceAllString(text, "")
	}
	for line := range strings.SplitSeq(text, "\n") {
		program, arguments, _ := strings.Cut(line, " ")
		switch {
		case program == "pim-ssh":
			c.trace("%s", c.as("dave").do("%s", arguments).stderr)
			c.advanceClocks(time.Second) // a request must be newer than the restore
		case strings.HasPrefix(line, "pim-brokerd export"):
			c.brokers["b1"].do("%s --config broker.yaml", arguments)
		default:
			for _, b := range c.brokers {
				switch {
				case line == "systemctl stop pim-brokerd":
					b.stop()
				case line == "systemctl start pim-brokerd":
					b.start()
				case program == "pim-brokerd":
					b.do("%s --dir data", arguments)
				}
			}
		}
	}
	c.checkCluster()
	c.checkHostList()
}

const namesTheRestore = "pim-brokerd export .*pim-ssh cluster restore"

func TestBrokerDiskRollbackIsDetectedAndRecoverable(t *testing.T) {
	program := brokerWithCompanyClock(t)
	t.Run("the only broker", func(t *testing.T) {
		c, dave := smallDeployment(t, program, "b1")
		old := c.logInAsAdmin()
		goBack := c.snapshotDisks("b1")
		c.revoke(old)
		dave.do("policy renew")
		c.must(os.Mkdir("series", 0o700))
		dave.do("cluster backup series --to %s", c.backupTo)
		c.awaitNewestCheckpoint(old.host)
		old.host.disconnect()
		goBack()
		c.expect("cluster status", 0, "had lost it.*snapshot.*audit verify")
		old.host.connect()
		c.expect("audit verify", 1, "host db1 reported.*"+namesTheRestore)
		c.expect("host show db1", 0, namesTheRestore)
		c.expect("cluster backup file --to "+c.backupTo, 0, "host db1 was shown.*saved on this computer")
		c.expect("cluster backup series --to "+c.backupTo, 0, "keep series 1")
		const restoreSeries = "cluster restore series --identity ../backup.key --custodian c1 --custodian c2 --why test"
		c.expect(restoreSeries, 1, "0001-000001.age.*0002-000001.age")
		c.expect("audit verify", 1, "broker b1 signed") // the backup has not replaced the saved checkpoint
		if old.host.admits(old.certificate) == nil {
			t.Fatal("the snapshot brought back revoked access")
		}
		c.followRunbook(true)
		c.checkEnds(old)
		c.logInAsAdmin()
		c.expect("audit verify", 0, "host db1 reported.*went back to a snapshot")
		dave.do("cluster backup series --to %s", c.backupTo)
		dave.do(restoreSeries)
	})
	t.Run("from before a restore", func(t *testing.T) {
		c, dave := smallDeployment(t, program, "b1")
		old := c.logInAsAdmin()
		goBack := c.snapshotDisks("b1")
		c.followRunbook(false)
		dave.do("policy renew")
		dave.do("audit verify")
		goBack()
		c.followRunbook(true)
		c.checkEnds(old)
		c.logInAsAdmin()
		dave.do("audit verify")
	})
	t.Run("all three with admin roles", func(t *testing.T) {
		c, _ := newIncident(t, program)
		c.setUp(false)
		old := c.requestAndLogIn(c.as("alice"), "request")
		clear(c.busy)
		goBack := c.snapshotDisks("b1", "b2", "b3")
		c.as("carol").do(`block alice --why "has left"`)
		c.checkEnds(old)
		c.renew()
		c.as("frank").do("audit verify")
		c.backUp()
		c.awaitNewestCheckpoint(old.host)
		goBack()
		c.expect("host show "+old.host.name, 0, namesTheRestore)
		c.as("dave").do("cluster backup file --to %s", c.backupTo)
		c.wantJobToFailAfter(`keep series 1.*and encrypted`)
		c.wantJobToFailAfter(`and encrypted.*2 parts`)
		c.followRunbook(true)
		c.checkEnds(old)
		c.requestAndLogIn(c.as("erin"), "request")
		if o := c.as("alice").try("status"); !strings.Contains(o.stderr, "blocked") {
			c.fail("the block was not repeated", o)
		}
		c.as("frank").do("audit verify")
		c.backUp()
	})
	t.Run("one of three", func(t *testing.T) {
		c, dave := smallDeployment(t, program, "b1", "b2", "b3")
		old := c.logInAsAdmin()
		goBack := c.snapshotDisks("b1")
		c.revoke(old)
		dave.do("policy renew")
		dave.do("audit verify")
		for _, hasNewLeader := range []bool{false, true} {
			leader := c.brokers[string(c.checkCluster().Leader)]
			if hasNewLeader {
				leader.stop()
			}
			goBack()
			c.revoke(c.logInAsAdmin())
			if hasNewLeader && leader.name != "b1" {
				leader.start()
			}
			c.checkCluster()
			c.expect("audit verify", 0, "b1: verified")
			c.checkHostList()
			c.checkEnds(old)
		}
	})
}

// wantJobToFailAfter runs the backup job, and checks that it fails with messages that match pattern.
func (c incident) wantJobToFailAfter(pattern string) {
	job := c.as("pim-ssh-backup").start("cluster backup backups --job --to " + c.backupTo)
	code := <-job.exited
	if o := job.output(); code == 0 || !regexp.MustCompile("(?s)"+pattern).MatchString(o.stderr) {
		c.fail("the job does not fail after "+pattern, o)
	}
}

func TestRestoreNeedsAReasonIfAHostSawEventsThatTheBackupLacks(t *testing.T) {
	c, dave := smallDeployment(t, brokerWithCompanyClock(t), "b1")
	c.reportFalseCheckpoint(c.hosts["db1"])
	dave.do("cluster backup file --to %s", c.backupTo)
	const restore = "cluster restore file --identity ../backup.key --custodian c1 --custodian c2 --why test"
	c.expect(restore, 7, "db1 was shown.*--despite TEXT")
	dave.do(restore + " --despite broken")
}

func TestHostDisputingAuditLogCannotPreventBackups(t *testing.T) {
	c, _ := newIncident(t, brokerWithCompanyClock(t))
	c.setUp(false)
	c.reportFalseCheckpoint(c.hosts["db1"])
	c.fillLog()
	c.passDays(65)
	c.wantJobToFailAfter(`and encrypted.*period 1: wrote.*db1 was shown`)
	c.as("dave").do("audit archive --drop")
	c.expect("cluster status", 0, "(earlier events are in the archive.*){3}")
	c.as("frank").do("cluster backup file --to %s", c.backupTo)
	audit := c.as("frank").start("audit verify --json")
	code := <-audit.exited
	if o := audit.output(); code != 1 || !strings.Contains(o.stderr, "db1 was shown") || strings.Contains(o.stdout, `"sound":true`) {
		c.fail("archiving hides the host's report", o)
	}
	c.followRunbook(true)
	c.as("frank").do("audit verify")
}

// reportFalseCheckpoint has a host report an audit log that never existed, with an epoch higher than any restore will
// reach. It then removes the host.
func (c incident) reportFalseCheckpoint(h *companyHost) {
	c.awaitReports(h)
	h.stop()
	connection, err := c.as("dave").CommandEnv().Connect(c.t.Context())
	c.must(err)
	defer connection.Close()
	head, err := connection.Head(statement.KindReport, 60)
	c.must(err)
	head.Person = ""
	head.Host = statement.HostName(h.name)
	signer, err := ssh.NewSignerFromKey(h.ledger.Enrolment().Identity)
	c.must(err)
	proof, err := statement.Sign(statement.Report{Head: head, Sequence: 1 << 50, What: statement.LogRefused, Service: "pim-hostd",
		At: head.Created, Log: statement.LogHead{Size: 3, Root: statement.HashOf(nil)}, Epoch: 1000}, signer)
	c.must(err)
	brokers, err := connection.API(c.t.Context())
	c.must(err)
	_, err = brokers.Submit(c.t.Context(), proof)
	c.must(err)
	c.as("dave").do("host remove %s --why broken", h.name)
	delete(c.hosts, h.name)
}

func TestBrokerClockJumpIsReportedAndRecoverable(t *testing.T) {
	program := brokerWithCompanyClock(t)
	for name, ahead := range map[string]time.Duration{"hours ahead": 9 * time.Hour, "a year ahead": 365 * day} {
		t.Run(name, func(t *testing.T) {
			c, dave := smallDeployment(t, program, "b1")
			old := c.logInAsAdmin()
			c.skewBroker("b1", ahead)
			c.expect("cluster status", 6, "the broker's clock shows")
			wait.For(t, "the grant to expire", func() bool {
				return regexp.MustCompile(`event=\S*(?i:lapsed|expired)`).MatchString(c.brokers["b1"].log.String())
			})
			c.skewBroker("b1", -ahead)
			for _, line := range []string{"cluster status", "doctor", "revoke " + old.id, "host remove db1 --why test"} {
				c.expect(line, 69, "the last event is dated.*"+namesTheRestore)
			}
			dave.do("cluster backup file --to %s", c.backupTo)
			c.followRunbook(false)
			c.checkEnds(old)
			c.revoke(c.logInAsAdmin())
			dave.do("policy renew")
			dave.do("audit verify")
			dave.do("doctor")
		})
	}
	t.Run("ahead while nothing is logged", func(t *testing.T) {
		c, _ := smallDeployment(t, program, "b1")
		old := c.logInAsAdmin()
		c.awaitReports(old.host)
		old.host.disconnect()
		c.skewBroker("b1", 5*time.Minute)
		c.expect("revoke "+old.id, 6, "too old")
		c.skewBroker("b1", -5*time.Minute)
		old.host.connect()
		c.revoke(old)
	})
	t.Run("behind", func(t *testing.T) {
		c, _ := smallDeployment(t, program, "b1")
		old := c.logInAsAdmin()
		c.skewBroker("b1", -9*time.Hour)
		for _, line := range []string{"cluster status", "doctor"} {
			c.expect(line, 6, "the broker's clock shows.*and of the broker")
		}
		c.expect("revoke "+old.id, 69, "correct the broker's clock")
		c.skewBroker("b1", 9*time.Hour)
		c.revoke(old)
	})
	t.Run("one of three", func(t *testing.T) {
		c, dave := smallDeployment(t, program, "b1", "b2", "b3")
		// b1 leads at first, and then follows. Clients try it first.
		for _, by := range []time.Duration{9 * time.Hour, 365 * day, -9 * time.Hour} {
			old := c.logInAsAdmin()
			c.skewBroker("b1", by)
			c.expect("cluster status --json", 1, `"leader":"b[23]".*clock of b1 differs.*timedatectl`)
			c.expect("doctor", 1, "clock of b1 differs")
			c.revoke(old)
			c.revoke(c.logInAsAdmin())
			dave.do("audit verify")
			c.skewBroker("b1", -by)
			c.checkCluster()
		}
	})
	t.Run("hosts move to another broker", func(t *testing.T) {
		c, _ := smallDeployment(t, program, "b1", "b2", "b3")
		h := c.hosts["db1"]
		for name := range c.brokers {
			c.skewBroker(name, 9*time.Hour)
			h.Clock.Set(0, time.Minute)
			since := h.Clock.Boot()
			c.await("the host stays with "+name, func() error {
				if h.ledger.Snapshot().Contact.Boot < since {
					return errors.New("no contact")
				}
				return nil
			})
			c.skewBroker(name, -9*time.Hour)
		}
	})
}

func TestArchiveSearchByDateWorksDespiteMisdatedEvents(t *testing.T) {
	c, _ := newIncident(t, brokerWithCompanyClock(t))
	c.setUp(false)
	const ahead = 20 * day
	c.advanceClocks(ahead)
	c.fillLog()
	c.fillLog() // a binary search of the archive then starts among these events
	for _, h := range c.hosts {
		h.stop()
		h.Clock.Set(0, ahead)            // the time since boot never goes back
		shell(t, h.Dir, "rm host/floor") // as the host's finding would say
	}
	c.advanceClocks(-ahead)
	c.restoreFromDisk("", c.now())
	for _, h := range c.hosts {
		h.switchOn()
	}
	c.passDays(1)
	since := c.now()
	c.as("dave").do("host remove db2 --why scrapped")
	c.hosts["db2"].stop()
	delete(c.hosts, "db2")
	c.passDays(1)
	search := fmt.Sprintf("audit list --json --since %s --until %s", since.UTC().Format(time.RFC3339),
		c.now().UTC().Format(time.RFC3339))
	c.passDays(1)
	c.fillLog()
	c.fillLog()
	c.passDays(65)
	c.as("pim-ssh-backup").do("cluster backup backups --job --to %s", c.backupTo)
	if o := c.as("dave").do("audit archive --drop --json"); !strings.Contains(o.stdout, `"dropped":768`) {
		c.fail("the period is not archived", o)
	}
	c.expect("cluster status", 0, "(earlier events are in the archive.*){3}")
	for _, flag := range []string{"", "--no-index"} {
		if o := c.as("frank").do("%s %s", search, flag); !strings.Contains(o.stdout, "HostRemoved") {
			c.fail("the search omits the removal", o)
		}
	}
}

func TestJoinErrorShowsBothTimesIfClockIsWrong(t *testing.T) {
	c, codes := newIncident(t, brokerWithCompanyClock(t), "b1")
	dave := c.as("dave")
	bothClocks := regexp.MustCompile(`\d\d:\d\d.*(clock shows .*\d\d:\d\d|\d\d:\d\d.* by the broker's clock)`)
	withWrongClocks := func(join func() string, offsets ...time.Duration) {
		t.Helper()
		for _, by := range offsets {
			c.clock.Set(by, 0)
			said := join()
			c.trace("%s", said)
			if !bothClocks.MatchString(said) {
				t.Errorf("with a clock that is %s ahead: %s", by, said)
			}
			c.clock.Set(-by, 0)
		}
	}
	all := []time.Duration{365 * day, 10 * time.Minute, -9 * time.Hour}
	withWrongClocks(func() string { return dave.try("init %s --person dave", codes[0]).stderr }, all...)
	dave.do("init %s --person dave", codes[0])

	for _, by := range all {
		name := c.newName("db")
		code := joinCode.FindString(dave.do("host add %s", name).stdout)
		withWrongClocks(func() string { return fmt.Sprint(c.install(name, "", code)) }, by)
	}

	adding := dave.start("user add alice --role root")
	code := adding.printed(joinCode)
	alice := c.newComputer("alice")
	alice.do("login %s", code)
	adding.succeed()
	withWrongClocks(func() string { return alice.try("login %s", code).stderr }, all...)
	withWrongClocks(func() string { return c.newComputer("bob").try("login %s", code).stderr }, 365*day)
}

func TestTwoStewardsReplaceABroker(t *testing.T) {
	c, _ := newIncident(t, brokerWithCompanyClock(t))
	c.setUp(false)
	dave := c.as("dave")
	dave.do("cluster remove b3")
	c.brokers["b3"].stop()
	b := c.newBroker("b3")
	code := joinCode.FindString(b.do("setup --name b3 --address %s --config broker.yaml", b.address))
	b.addCredential()
	b.start()
	proposed := dave.do("cluster add %s", code)
	c.as("carol").do("policy approve %s", revisionHash.FindStringSubmatch(proposed.stderr)[1])
	dave.do("cluster add %s", code)
	c.checkCluster()
}
