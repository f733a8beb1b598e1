//go:build lab && slow

package lab

import (
	"fmt"
	mathrand "math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	brokerevent "pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/testcache"
	"pim-ssh/packaging/test/wait"
)

// These constants set the size of an agedLab, which is the same for any number of revisions.
const (
	agedUsers = 1000
	agedTeams = 20  // each team has a group and a role
	agedHosts = 100 // enrolled at even intervals through the history; no machine runs for them
)

// agedLab is a deployment with a policy history. The host db1 and four users joined at revision 1.
// The host web1 has only the package, and h3 is a stock host with the client.
type agedLab struct {
	fullLab
	historyBytes int // the total size of all signed revisions, without any encoding
	joiners      int // the number of users added with the CLI so far
	hasGrant     bool
}

func newAgedLab(b *testing.B, debs map[string]string, revisions int) *agedLab {
	b.Helper()
	s := &agedLab{fullLab: fullLab{labtest.Up(b, "--bare", "--hosts", "3")}}
	s.install(b, debs)
	company := newAgingPolicy(b, s.labPolicy(b))
	s.bootstrap(b, &company.doc)
	s.publishHistory(b, company, revisions)
	return s
}

func (s *agedLab) install(b *testing.B, debs map[string]string) {
	b.Helper()
	rusage := filepath.Join(b.TempDir(), "rusage")
	build := testcache.Build{Env: []string{"CGO_ENABLED=0"}}
	if err := build.Compile(rusage, "./testdata/rusage"); err != nil {
		b.Fatal(err)
	}
	for machine, name := range map[string]string{
		"b1": "pim-ssh-broker", "db1": "pim-ssh-host", "web1": "pim-ssh-host", "h3": "pim-ssh", "desk": "pim-ssh",
	} {
		s.Put(b, machine, "/usr/local/bin/rusage", 0o755, read(b, rusage))
		s.Put(b, machine, "/root/package.deb", 0o644, read(b, debs[name]))
		s.Exec(b, machine, "dpkg", "--install", "/root/package.deb").Want(b, 0)
	}
}

// labPolicy initialises the broker, and returns the policy of `lab up --unrecorded`.
func (s *agedLab) labPolicy(b *testing.B) policy.Document {
	b.Helper()
	text, _, _ := strings.Cut(string(read(b, "policy.yaml")), "  # `lab up --unrecorded`")
	stanza := s.Exec(b, "b1", "pim-brokerd", "init", "--name", "b1", "--address", "b1:7443").Want(b, 0).Out
	text = strings.Replace(text, "brokers:\n@brokers@\n", stanza, 1)
	for _, name := range slices.Concat(brokertest.Everybody, []statement.Person{"c1", "c2", "c3"}) {
		key := read(b, filepath.Join("/run/pim-lab", s.Name(), "keys", string(name)+".pub"))
		text = strings.ReplaceAll(text, "@"+string(name)+"@", strings.TrimSpace(string(key)))
	}
	doc, err := policyfile.Read("policy.yaml", []byte(text))
	if err != nil {
		b.Fatal(err)
	}
	return doc
}

// bootstrap starts the broker with its first policy, and joins the users and db1.
func (s *agedLab) bootstrap(b *testing.B, doc *policy.Document) {
	b.Helper()
	s.Put(b, "desk", "/srv/first.yaml", 0o644, []byte(policyfile.Write(doc)))
	s.pim(b, "dave", "policy", "sign", "/srv/first.yaml", "--first", "--yes", "--out", "chain").Want(b, 0)
	chain := s.Get(b, "desk", "/home/dave/chain")
	s.Put(b, "desk", "/srv/chain", 0o644, chain)
	s.Put(b, "b1", "/root/chain", 0o644, chain)
	s.Exec(b, "b1", "pim-brokerd", "bootstrap", "/root/chain", "--start").Want(b, 0)
	for _, user := range []string{"alice", "bob", "dave", "frank"} {
		s.pim(b, user, "login", "--no-sso", "/srv/chain", "--setup").Want(b, 0)
	}
	wait.Within(b, "the newest rules", time.Minute, func() bool {
		return s.pim(b, "dave", "cluster", "rules").Out == fmt.Sprintln(brokerevent.Rules)
	})
	s.Exec(b, "db1", s.joinCommand(b, "db1", "tier=db")...).Want(b, 0)
}

func (s *agedLab) joinCommand(b *testing.B, host, label string) []string {
	b.Helper()
	command := s.pim(b, "dave", "host", "add", host, "--label", label).Want(b, 0).Out
	return strings.Fields(command)
}

// publishHistory signs revisions and host enrolments in the test process, and submits them to the broker. It avoids
// policy.Chain, which would verify each revision a second time.
func (s *agedLab) publishHistory(b *testing.B, company *agingPolicy, revisions int) {
	b.Helper()
	d := s.deployment(b)
	brokers, err := api.NewClient(api.Config{Policy: d.Chain.Current(), Dial: s.Dial})
	if err != nil {
		b.Fatal(err)
	}
	defer brokers.Close()
	first, err := statement.ParseProof([]byte(strings.TrimSpace(string(s.Get(b, "desk", "/srv/chain")))))
	if err != nil {
		b.Fatal(err)
	}
	s.historyBytes = len(first.Payload) + len(first.Signatures[0])
	company.doc = d.Chain.Next(company.doc, d.Chain.Current().Expires)
	stewards := company.stewards
	newest := d.Chain.Ref()
	hosts := 0
	start := time.Now()
	for revision := 2; revision <= revisions; revision++ {
		company.revise(b, newest)
		proof := d.SignPolicyWith(company.doc, stewards[revision%len(stewards)])
		submitPatiently(b, brokers, proof)
		s.historyBytes += len(proof.Payload) + len(proof.Signatures[0])
		newest = statement.PolicyRef{Revision: uint64(revision), Hash: proof.Hash()}
		for ; hosts < agedHosts*revision/revisions; hosts++ {
			submitPatiently(b, brokers, teamHost(b, d, hosts, newest))
		}
		if revision%100 == 0 || revision == revisions {
			fmt.Fprintf(os.Stderr, "lab %s: revision %d after %v\n", s.Name(), revision, time.Since(start).Round(time.Second))
		}
	}
}

// submitPatiently submits a signed message, and retries for up to a minute while the broker is busy or rate-limits the
// sender.
func submitPatiently(b *testing.B, brokers *api.Client, proof statement.Proof) {
	b.Helper()
	var err error
	wait.Poll(time.Minute, func() bool {
		_, err = brokers.Submit(b.Context(), proof)
		return err == nil || broker.KindOf(err) != broker.Unavailable
	})
	if err != nil {
		b.Fatal(err)
	}
}

// teamHost returns the signed enrolment of host number n, which refers to the given policy revision.
func teamHost(b *testing.B, d *brokertest.Deployment, n int, revision statement.PolicyRef) statement.Proof {
	b.Helper()
	name := statement.HostName(fmt.Sprintf("app%03d", n))
	labels := map[string]string{"tier": "db", "team": string(teamGroup(n))}
	token := d.HostTokenBy("dave", d.Keys["dave"], name, labels, func(t *statement.HostToken) { t.Policy = revision })
	enrolment, signers := d.DraftEnrolment(token, name, brokertest.Key(b))
	enrolment.Policy = revision
	proof, err := statement.Sign(enrolment, signers...)
	if err != nil {
		b.Fatal(err)
	}
	return proof
}

func teamGroup(n int) policy.GroupName {
	return policy.GroupName(fmt.Sprintf("team%02d", n%agedTeams))
}

func teamRole(n int) statement.RoleName { return statement.RoleName(teamGroup(n) + "-deploy") }

// agingPolicy simulates a company's policy, which changes with each revision but stays about the same size.
type agingPolicy struct {
	doc      policy.Document
	staff    []statement.Person // the users whom a revision may remove or change
	stewards []ssh.Signer
	random   *mathrand.Rand
}

func newAgingPolicy(b *testing.B, doc policy.Document) *agingPolicy {
	p := &agingPolicy{doc: doc, random: mathrand.New(mathrand.NewPCG(1, 2))}
	// Many stewards, because brokers rate-limit each one, and the benchmark publishes years of revisions in minutes.
	for i := range 24 {
		steward := statement.Person(fmt.Sprint("steward", i))
		p.stewards = append(p.stewards, brokertest.Key(b))
		p.doc.People[steward] = policy.PersonEntry{Keys: []statement.Key{keyOf(b, p.stewards[i])}, Account: statement.Account(steward)}
		p.doc.Stewards.People = append(p.doc.Stewards.People, steward)
	}
	for len(p.doc.People) < agedUsers {
		p.addUser(b)
	}
	for team := range agedTeams {
		role := doc.Roles["db-admin"]
		role.Hosts = policy.Selector{Labels: map[string]string{"team": string(teamGroup(team))}}
		role.Accounts = []statement.Account{"deploy"}
		role.Eligible = []policy.Name{policy.Name(teamGroup(team))}
		role.Dated = []policy.Eligibility{{Who: "erin", Until: brokertest.Now().Add(60 * statement.Day)}}
		p.doc.Roles[teamRole(team)] = role
	}
	return p
}

// revise turns p.doc into the next revision, with a later expiry. Of every 20 revisions, 16 add or remove a user, two
// renew an eligibility, one changes a role and one replaces a key.
func (p *agingPolicy) revise(b *testing.B, previous statement.PolicyRef) {
	p.doc.Revision = previous.Revision + 1
	p.doc.Previous = previous.Hash.String()
	p.doc.Expires++
	name := teamRole(p.random.IntN(agedTeams))
	role := p.doc.Roles[name]
	switch step := p.doc.Revision % 20; {
	case step == 4 || step == 15:
		role.Dated[0].Until = role.Dated[0].Until.Add(statement.Day)
	case step == 5:
		role.Longest += 60
	case step == 14:
		p.setKey(b, p.randomUser())
	case step%2 == 0:
		p.addUser(b)
	default:
		p.removeUser(p.randomUser())
	}
	p.doc.Roles[name] = role
}

func (p *agingPolicy) randomUser() statement.Person { return p.staff[p.random.IntN(len(p.staff))] }

func (p *agingPolicy) setKey(b *testing.B, user statement.Person) {
	key := keyOf(b, brokertest.Key(b))
	p.doc.People[user] = policy.PersonEntry{Keys: []statement.Key{key}, Account: statement.Account(user)}
}

// addUser adds a user with a random name, so that changes are spread over the sorted policy.
func (p *agingPolicy) addUser(b *testing.B) {
	user := statement.Person(fmt.Sprintf("u%010x", p.random.Uint64N(1<<40)))
	p.staff = append(p.staff, user)
	p.setKey(b, user)
	for _, group := range []policy.GroupName{"engineers", teamGroup(p.random.IntN(agedTeams))} {
		p.doc.Groups[group] = append(p.doc.Groups[group], user)
	}
}

func (p *agingPolicy) removeUser(user statement.Person) {
	isUser := func(other statement.Person) bool { return other == user }
	p.staff = slices.DeleteFunc(p.staff, isUser)
	delete(p.doc.People, user)
	for group, members := range p.doc.Groups {
		p.doc.Groups[group] = slices.DeleteFunc(members, isUser)
	}
}
