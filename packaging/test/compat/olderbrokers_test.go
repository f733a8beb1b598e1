//go:build root && slow

package compat

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// Laptops are often upgraded before the brokers and hosts.
func TestCurrentClientWorksWithBrokersOfOlderReleases(t *testing.T) {
	forEach(t, []release{previous}, func(t *testing.T, r release) {
		old := r.build(t)
		l := &usedDeployment{deployment: newDeployment(t, old), release: r, stems: map[string]string{}}
		for _, name := range brokerNames {
			l.awaitAnswer(old, name)
		}
		c := newerClient{l, currentBuild(t)}
		c.want("dave", "host token db1 --label tier=db --address db1 --out db1.token", "")
		l.enrolMachine(old, "db1")

		c.requestAndApprove()
		c.endRequests()
		c.administer()
		c.changePolicy()
		c.audit()
		c.changeCluster(old)
	})
}

var joinCode = regexp.MustCompile(`pim1\.\S+`)

func TestCurrentClientCanSetUpBrokersOfOlderReleases(t *testing.T) {
	forEach(t, []release{previous}, func(t *testing.T, r release) {
		old := r.build(t)
		d := &deployment{t: t, dir: t.TempDir(), brokers: map[string]*server{}, users: map[string]*user{}}
		for _, name := range []string{"dave", "judy"} {
			d.users[name] = newUser(t, filepath.Join(d.dir, name))
		}
		c := newerClient{&usedDeployment{deployment: d}, currentBuild(t)}
		create := strings.Fields("init " + d.setUpBroker(old, "b1") + " --person dave --key key --yes")
		// A new deployment has the newest policy version, which these brokers cannot read.
		if _, talk, code := d.users["judy"].run(c.today, create...); code != 1 || !strings.Contains(talk, "if pim-brokerd is older") {
			t.Errorf("init exits with %d:\n%s", code, talk)
		}
		d.users["judy"] = newUser(t, filepath.Join(d.dir, "judy2"))
		d.users["dave"].mustRun(old, 0, create...)
		c.want("dave", "cluster add --yes "+d.setUpBroker(old, "b2")+" "+d.setUpBroker(old, "b3"), "b3")
		c.want("dave", "host add db1 --address "+d.brokers["b1"].address, "pim1.") // the command connects to that address

		login := "login --key key --yes " + joinCode.FindString(c.want("dave", "user add judy --no-wait --yes", "pim1."))
		waiting := d.users["judy"].command(t.Context(), c.today, strings.Fields(login)...)
		must(t, waiting.Start())
		d.users["dave"].mustRun(c.today, 0, "user", "add", "judy", "--yes")
		must(t, waiting.Wait())
		c.want("judy", "account whoami", "judy")
	})
}

// setUpBroker starts a broker that has no policy yet, and returns its join code.
func (d *deployment) setUpBroker(b build, name string) string {
	d.t.Helper()
	one := &server{dir: filepath.Join(d.dir, name), config: filepath.Join(d.dir, name+".yaml"), address: newAddress()}
	d.brokers[name] = one
	one.killAfterTest(d.t, name)
	said := d.brokerd(b, "setup", "--name", name, "--address", one.address, "--dir", one.dir, "--config", one.config, "--no-start")
	settings := regexp.MustCompile(`(?m)^listen:.*\n`).ReplaceAllString(read(d.t, one.config), "")
	write(d.t, one.config, settings+"listen: "+one.address+"\n") // all brokers use the same port
	d.serve(b, name)
	waitFor(d.t, name+" listens", func() bool { return strings.Contains(one.log.String(), "waiting for its first policy") })
	return joinCode.FindString(said)
}

// newerClient runs this build's pim-ssh against the brokers and hosts of a release.
type newerClient struct {
	*usedDeployment
	today build
}

// misunderstanding matches what a command prints, perhaps only as a warning, if a broker did not understand it.
var misunderstanding = regexp.MustCompile(`query parameter|no such route|cannot decode|unknown (object )?member|failed verification|FAILED`)

// want runs pim-ssh as a user and returns its standard output. The test fails unless the command succeeds, prints text,
// and shows no sign that a broker misunderstood it.
func (c newerClient) want(user, command, text string) string {
	c.t.Helper()
	out, talk, code := c.users[user].run(c.today, strings.Fields(command)...)
	if (code != 0 && code != exitIncomplete) || !strings.Contains(out+talk, text) || misunderstanding.MatchString(out+talk) {
		c.t.Errorf("%s: pim-ssh %s: exit %d, want 0 and %q\n%s%s", user, command, code, text, out, talk)
	}
	return out
}

func (c newerClient) requestAndApprove() {
	c.want("alice", "account whoami", "alice")
	c.want("alice", "login --setup", "")
	c.want("alice", "roles", "db-admin")
	c.want("alice", "explain db-admin@db1", "bob")
	c.request(c.today, "open", "alice", "db-admin@db1", "--for", "1h")
	c.want("bob", "inbox", "alice")
	c.approve(c.today, "open", "bob")
	c.awaitOpen("db1", "open")

	grant := "g-" + c.stems["open"]
	c.want("alice", "match postgres@db1", "")
	c.want("alice", "known-hosts db1", "ssh-")
	c.want("alice", "access cert "+grant, "")
	c.want("alice", "status", "db-admin")
	c.want("alice", "show "+grant, "bob")
	c.want("dave", "access list --host db1", "alice")
	c.want("alice", "extend "+grant+" --for 10m --why longer --no-wait", "r-")

	phone := c.users["alice"].enrolTOTP(c.today)
	c.request(c.today, "coded", "alice", "coded@db1", "--ticket", "INC-42", "--totp", phone.code())
	c.want("alice", "account totp status", "")
}

func (c newerClient) endRequests() {
	c.want("bob", "deny r-"+c.stems["coded"]+" --why no --yes", "")
	c.want("dave", "revoke g-"+c.stems["open"]+" --why done --wait 50s", "db1")
	c.want("frank", "show g-"+c.stems["open"]+" --verify-hosts", "revoked")
	c.request(c.today, "scheduled", "erin", "db-admin@db1", "--at", "+2h")
	c.want("erin", "cancel r-"+c.stems["scheduled"]+" --no-wait", "")
	c.request(c.today, "emergency", "erin", "rescue@db1")
	c.want("erin", "cancel g-"+c.stems["emergency"]+" --wait 50s", "")
	c.want("bob", "access review g-"+c.stems["emergency"]+" --why seen", "")
	c.want("erin", "status --history", "rescue")
}

func (c newerClient) administer() {
	c.want("dave", "doctor", "pim-ssh cluster rules ")
	c.want("dave", "doctor", "pim-ssh policy renew --upgrade")
	c.want("dave", "status", "")
	c.want("dave", "inbox", "")
	c.want("dave", "host list", "db1")
	c.want("dave", "host show db1", "tier")
	c.want("dave", "user list", "alice")
	c.want("dave", "user show alice", "db-admin")
	c.want("dave", "account totp reset alice --why lost", "")
	c.want("dave", "block mallory --why stolen", "")
	c.want("dave", "block --list", "mallory")
	c.want("dave", "unblock mallory --why found", "")
	c.want("frank", "access eligibility list db-admin", "alice")
	c.want("frank", "alerts --all", "")
	c.users["dave"].mustRun(c.today, 4, "alerts", "notify", "status") // there are no destinations
}

func (c newerClient) changePolicy() {
	c.want("dave", "policy edit roles.db-admin.longest=5h --yes", "")
	c.want("dave", "host label db1 site=ber --yes --allow-unreadable", "") // db1 may not have reported its version yet
	c.want("dave", "user remove ivan --yes", "")
	c.want("dave", "policy edit stewards.people=[carol,dave] stewards.threshold=2 --yes", "")
	proposal, _, _ := strings.Cut(c.users["dave"].mustRun(c.today, 0, "policy", "renew", "--yes"), "\n")
	c.want("carol", "policy approve "+proposal+" --yes", "")
	c.want("dave", "policy status", "")
	c.want("dave", "policy log", "carol")
	c.want("alice", "policy show", "longest: 5h")
}

func (c newerClient) audit() {
	c.verifyAuditLogs(c.today)
	c.want("frank", "audit list --since 1d", "alice")
	c.want("frank", "audit export --person alice", "alice")
	c.want("frank", "audit grants --since 1d", "alice")
	c.want("frank", "audit show g-"+c.stems["open"], "GrantRevoked")
	c.want("frank", "audit standing", "")
	c.want("frank", "audit report --out report.html", "")
	c.wantEvidence(c.today, c.writeEvidence(c.today, "evidence"), "open")
	c.want("frank", "alerts ack key_block --why expected", "")
}

func (c newerClient) changeCluster(old build) {
	c.want("dave", "cluster status", c.release.version)
	for _, name := range brokerNames {
		c.want("dave", "cluster rules", fmt.Sprintf("%s supports only rules version %d", name, c.release.rules))
	}
	c.users["dave"].mustRun(c.today, 7, "cluster", "rules", strconv.Itoa(c.release.rules+1), "--yes")
	c.want("dave", "host remove db1 --why retired --yes", "")
	c.ageKey()
	c.restoreWith(c.today, old, c.backUp(c.today, "backup"))
	c.verifyAuditLogs(c.today)
	c.want("dave", "cluster remove b3 --yes", "removed")
}
