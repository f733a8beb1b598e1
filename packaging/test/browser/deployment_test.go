//go:build browser

package browser

import (
	"crypto"
	"crypto/ed25519"
	"crypto/rand"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"filippo.io/age"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
	"pim-ssh/cluster"
	"pim-ssh/cluster/nodetest"
	"pim-ssh/packaging/test/browser/browsertest"
)

const (
	mobileHost   = "approve.test"
	mobileOrigin = "https://" + mobileHost + ":8443"
)

// A deployment is one broker with a backdated history. The tests use it as bob, who is an approver, auditor, operator and
// steward.
type deployment struct {
	*brokertest.Deployment
	dir       string
	address   string // a random loopback IP address, so that fixed ports are free on it
	passkey   browsertest.Passkey
	recipient *age.X25519Identity
	hosts     map[statement.HostName]*host

	past  *cluster.Node // the in-process node that logs the history; nil once pim-brokerd runs
	clock atomic.Int64  // the backdated time in Unix seconds; 0 once pim-brokerd runs
}

type host struct {
	identity ed25519.PrivateKey
	signer   ssh.Signer
	reports  uint64
}

// newDeployment creates a deployment whose clock is set to 30 days ago. The clock does not move until the test advances
// it, or calls startBroker.
func newDeployment(t testing.TB, edit func(*policy.Document)) *deployment {
	var random [3]byte
	rand.Read(random[:])
	d := &deployment{dir: t.TempDir(), address: net.IPv4(127, random[0]|1, random[1], random[2]&^1|2).String(),
		passkey: browsertest.NewPasskey(t, mobileHost), hosts: map[statement.HostName]*host{}}
	var err error
	d.recipient, err = signtest.NewAgeIdentity()
	must(t, err)
	ca, caSigner := brokertest.PrivateKey(t)
	log, logSigner := brokertest.PrivateKey(t)
	d.Deployment = brokertest.New(t, func(doc *policy.Document) {
		doc.Brokers["b1"] = policy.Broker{Address: d.address + ":7443", Identity: doc.Brokers["b1"].Identity,
			CA: signtest.Public(caSigner), Log: signtest.Public(logSigner)}
		doc.Auditors = []statement.Person{"bob", "frank"}
		doc.Operators = []statement.Person{"bob", "dave"}
		doc.Stewards = policy.Stewards{Threshold: 2, People: []statement.Person{"bob", "dave", "frank"}}
		doc.Recordings = &policy.Recordings{Recipients: []policy.Recipient{policy.Recipient(d.recipient.Recipient().String())},
			Keep: 30 * statement.Day}
		bob := doc.People["bob"]
		db := doc.Roles["db-admin"]
		root := doc.Roles["root"]
		doc.Page = mobileOrigin
		bob.Passkeys = []statement.Key{d.passkey.Key}
		db.Passkeys = 1
		root.Passkeys = 1
		doc.People["bob"] = bob
		doc.Roles["db-admin"] = db
		doc.Roles["root"] = root
		if edit != nil {
			edit(doc)
		}
	})
	d.writeKey("broker/identity", d.BrokerKey)
	d.writeKey("broker/ca", ca)
	d.writeKey("broker/log", log)
	d.write("broker/name", []byte("b1\n"))
	d.write("recordings.key", []byte(d.recipient.String()+"\n"))
	chain, err := client.FormatChainFile(d.Chain.Proofs())
	must(t, err)
	d.write("chain", chain)

	d.setClock(30 * statement.Day)
	d.past = nodetest.Start(d.Deployment, cluster.Config{Dir: d.path("broker"), Now: d.now})
	return d
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (d *deployment) path(name string) string { return filepath.Join(d.dir, name) }

func (d *deployment) write(name string, content []byte) string {
	must(d.T, os.MkdirAll(filepath.Dir(d.path(name)), 0o700))
	must(d.T, os.WriteFile(d.path(name), content, 0o600))
	return d.path(name)
}

func (d *deployment) writeKey(name string, key ed25519.PrivateKey) string {
	block, err := ssh.MarshalPrivateKey(key, "")
	must(d.T, err)
	return d.write(name, pem.EncodeToMemory(block))
}

func (d *deployment) now() statement.Time {
	if at := d.clock.Load(); at != 0 {
		return statement.Time(at)
	}
	return brokertest.Now()
}

// setClock advances the backdated clock to the given number of seconds before now, and expires the grants and requests
// that are due by then. It never moves the clock back.
func (d *deployment) setClock(ago statement.Seconds) {
	d.clock.Store(max(d.clock.Load(), int64(brokertest.Now().Add(-ago))))
	if d.past != nil {
		_, err := d.past.Propose(d.T.Context(), fsm.TickAt(d.now(), nil))
		must(d.T, err)
	}
}

// startBroker starts the real pim-brokerd on the deployment's data directory, and waits until it responds. From then on,
// the deployment uses the real clock.
func (d *deployment) startBroker() *program {
	if d.past != nil {
		must(d.T, d.past.Close())
		d.past = nil
		d.clock.Store(0)
	}
	config := d.write("broker.yaml", fmt.Appendf(nil, "listen: %s:7443\ndir: %s\n", d.address, d.path("broker")))
	broker := start(d.T, command("pim-brokerd", "run", "--config", config))
	c := d.client(nil)
	broker.await("an answer", func() bool { return c.Health(d.T.Context()) == nil })
	return broker
}

// client returns an API client for the host with the given identity key, or for bob if identity is nil.
func (d *deployment) client(identity crypto.Signer) *api.Client {
	config := api.Config{Policy: d.Chain.Current(), Identity: identity}
	if identity == nil {
		config.Reader = &api.Reader{Person: "bob", Deployment: d.Chain.Deployment(), Policy: d.Chain.Ref,
			Signer: d.Keys["bob"], Now: brokertest.Now, Random: rand.Reader}
	}
	c, err := api.NewClient(config)
	must(d.T, err)
	d.T.Cleanup(c.Close)
	return c
}

// head returns a message header that is dated with the deployment's current time.
func (d *deployment) head(kind statement.Kind, p statement.Person) statement.Head {
	head := d.Head(kind, p)
	head.Created = d.now()
	head.NotAfter = d.now() + 3600
	return head
}

// file signs a message and submits it. The test fails unless the broker accepts it.
func (d *deployment) file(body statement.Body, signers ...ssh.Signer) statement.Proof {
	d.T.Helper()
	proof, err := statement.Sign(body, signers...)
	must(d.T, err)
	if d.past == nil {
		_, err = d.client(nil).Submit(d.T.Context(), proof)
		must(d.T, err)
		return proof
	}
	command, err := fsm.CommandFor(proof, d.now())
	must(d.T, err)
	_, err = d.past.Propose(d.T.Context(), command)
	must(d.T, err)
	return proof
}

func (d *deployment) enrol(name statement.HostName, tier string) {
	d.T.Helper()
	h := new(host)
	h.identity, h.signer = brokertest.PrivateKey(d.T)
	d.hosts[name] = h
	token := d.HostTokenBy("dave", d.Keys["dave"], name, map[string]string{"tier": tier}, func(t *statement.HostToken) {
		t.Head = d.head(statement.KindHostToken, "dave")
		t.Expires = d.now() + 3600
	})
	body, signers := d.DraftEnrolment(token, name, h.signer)
	body.Created = d.now()
	body.NotAfter = d.now() + 3600
	d.file(body, signers...)
}

// request submits a user's request for one hour of access.
func (d *deployment) request(p statement.Person, role statement.RoleName, why string, hosts ...statement.HostName) statement.Proof {
	d.T.Helper()
	return d.requestWith(p, statement.Request{Role: role, Hosts: hosts, Duration: 3600, Reason: why})
}

func (d *deployment) requestWith(p statement.Person, r statement.Request) statement.Proof {
	d.T.Helper()
	r.Head = d.head(statement.KindRequest, p)
	r.Expires = d.now() + 8*3600
	r.Keys = []statement.Key{signtest.Public(d.Keys[p])}
	return d.file(r, d.Keys[p])
}

func (d *deployment) end(p statement.Person, how statement.How, request statement.Proof, why string) {
	d.T.Helper()
	d.file(statement.End{Head: d.head(statement.KindEnd, p), How: how, Grant: string(grantID(request)), Reason: why}, d.Keys[p])
}

// propose submits a policy revision that is signed by dave, and still needs a second steward's signature.
func (d *deployment) propose(edit func(*policy.Document)) {
	d.T.Helper()
	_, err := d.client(nil).Submit(d.T.Context(), d.SignPolicy(d.NextPolicy(edit), "dave"))
	must(d.T, err)
}

func (d *deployment) decide(p statement.Person, verdict statement.Verdict, request statement.Proof, why string) {
	d.T.Helper()
	d.file(statement.Decision{Head: d.head(statement.KindDecision, p), Request: request.Hash(), Verdict: verdict,
		Reason: why}, d.Keys[p])
}

func (d *deployment) report(name statement.HostName, r statement.Report) {
	d.T.Helper()
	h := d.hosts[name]
	h.reports++
	r.Head = d.head(statement.KindReport, "")
	r.Sequence = h.reports
	r.At = d.now()
	r.Host = name
	if r.Service == "" {
		r.Service = "pim-hostd"
	}
	d.file(r, h.signer)
}
