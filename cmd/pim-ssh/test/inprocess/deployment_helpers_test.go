package inprocess

import (
	"crypto/ed25519"
	"crypto/rand"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/test/clitest"
)

// deployment wraps brokertest.Deployment. The headers of its signed messages come from the real client.
type deployment struct {
	t          testing.TB
	base       *brokertest.Deployment // used to sign policy revisions
	keys       map[statement.Person]ed25519.PrivateKey
	identity   ed25519.PrivateKey // the broker's identity key
	ca, log    ssh.Signer         // the broker's CA key and audit log key
	hostKey    ed25519.PrivateKey
	chain      policy.Chain
	enrolments []statement.Proof
	machines   map[statement.HostName]ed25519.PrivateKey // each host's identity key
}

// newDeployment returns a deployment whose policy lists one broker at this address.
func newDeployment(t testing.TB, address string) *deployment {
	t.Helper()
	return newDeploymentWith(t, func(doc *policy.Document) {
		one := doc.Brokers["b1"]
		one.Address = address
		doc.Brokers["b1"] = one
	})
}

// newDeploymentWith signs brokertest's policy after applying edit to it, and enrols the hosts db1 and web1.
func newDeploymentWith(t testing.TB, edit func(*policy.Document)) *deployment {
	t.Helper()
	d := brokertest.New(t, edit)
	s := &deployment{t: t, base: d, keys: d.PrivateKeys, identity: d.BrokerKey, ca: d.CA, log: d.LogKey, chain: d.Chain,
		hostKey: clitest.NewKey(t), machines: map[statement.HostName]ed25519.PrivateKey{}}
	s.enrolments = []statement.Proof{s.enrol("db1", map[string]string{"tier": "db"}),
		s.enrol("web1", map[string]string{"tier": "web"})}
	return s
}

// revise returns the next revision of chain with change applied, signed by dave.
func (s *deployment) revise(chain policy.Chain, change func(*policy.Document)) statement.Proof {
	s.t.Helper()
	doc := *chain.Current()
	change(&doc)
	return s.base.SignPolicy(chain.Next(doc, doc.Expires), "dave")
}

func (s *deployment) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *deployment) now() statement.Time { return brokertest.Now() }

func (s *deployment) public(private ed25519.PrivateKey) statement.Key {
	return clitest.PublicKey(s.t, private)
}

func (s *deployment) signer(private ed25519.PrivateKey) ssh.Signer {
	s.t.Helper()
	signer, err := ssh.NewSignerFromKey(private)
	s.must(err)
	return signer
}

// head returns the header that the user's pim-ssh would put on a signed message of this kind.
func (s *deployment) head(person statement.Person, kind statement.Kind) statement.Head {
	s.t.Helper()
	head, err := s.connection(person).Head(kind, client.FilingLife)
	s.must(err)
	return head
}

// request returns the user's signed request for db-admin on db1, with change applied before signing.
func (s *deployment) request(person statement.Person, change func(*statement.Request)) statement.Proof {
	s.t.Helper()
	head := s.head(person, statement.KindRequest)
	body := statement.Request{
		Head: head, Role: "db-admin", Hosts: []statement.HostName{"db1"}, Duration: 3600, Reason: "INC-42 replica lag",
		Expires: head.Created.Add(statement.Day),
	}
	change(&body)
	return s.sign(body, s.keys[person])
}

// decision signs a decision on a request.
func (s *deployment) decision(person statement.Person, verdict statement.Verdict,
	request statement.Proof) statement.Proof {
	s.t.Helper()
	return s.sign(statement.Decision{Head: s.head(person, statement.KindDecision), Request: request.Hash(),
		Verdict: verdict}, s.keys[person])
}

func (s *deployment) sign(body statement.Body, keys ...ed25519.PrivateKey) statement.Proof {
	s.t.Helper()
	var signers []ssh.Signer
	for _, key := range keys {
		signers = append(signers, s.signer(key))
	}
	proof, err := statement.Sign(body, signers...)
	s.must(err)
	return proof
}

// enrol returns a host's signed enrolment, with a token from the operator dave.
func (s *deployment) enrol(name statement.HostName, labels map[string]string) statement.Proof {
	s.t.Helper()
	once := clitest.NewKey(s.t)
	head := s.head("dave", statement.KindHostToken)
	token := s.sign(statement.HostToken{
		Head: head, Name: name, Labels: labels, Addresses: []string{string(name)}, Key: s.public(once),
		Expires: head.Created.Add(3600),
	}, s.keys["dave"])
	return s.enrolWith(token, once, name)
}

func (s *deployment) enrolWith(token statement.Proof, once ed25519.PrivateKey,
	name statement.HostName) statement.Proof {
	s.t.Helper()
	head := s.head("dave", statement.KindEnrolment)
	head.Person = ""
	head.Host = name
	identity := clitest.NewKey(s.t)
	s.machines[name] = identity
	return s.sign(statement.Enrolment{
		Head: head, Token: token, MachineID: statement.HashOf([]byte(name)), Identity: s.public(identity),
		HostKeys: []statement.Key{s.public(s.hostKey)},
	}, once, identity)
}

// report returns a report from the named host, signed with identity. Pass another key to forge a report.
func (s *deployment) report(name statement.HostName, identity ed25519.PrivateKey, r statement.Report) *statement.Proof {
	s.t.Helper()
	r.Head = s.head("dave", statement.KindReport)
	r.Person = ""
	r.Host = name
	r.Sequence = 1
	r.At = r.Created
	if r.Service == "" {
		r.Service = "pim-hostd"
	}
	p := s.sign(r, identity)
	return &p
}

// connection returns a client for a user who has joined the deployment but has not contacted a broker yet.
func (s *deployment) connection(person statement.Person) *cli.Connection {
	s.t.Helper()
	return s.connectionAt(person, time.Now)
}

func (s *deployment) connectionAt(person statement.Person, now func() time.Time) *cli.Connection {
	s.t.Helper()
	chain, err := client.FormatChainFile(s.chain.Proofs())
	s.must(err)
	env := &cli.Env{Getenv: func(string) string { return "" }, Now: now, Random: rand.Reader, Stdout: os.Stdout,
		Stderr: os.Stderr}
	env.OpenTerminal()
	c, err := client.Join(client.Config{Dir: s.t.TempDir(), Person: person, Now: now, Warn: env.Term.Warn}, chain)
	s.must(err)
	return &cli.Connection{Env: env, Client: c}
}

// read verifies a request and its decisions as the user's pim-ssh does.
func (s *deployment) read(person statement.Person, d broker.Dossier) (client.Request, error) {
	return s.connection(person).VerifyDossier(d)
}

// hosts verifies enrolments as alice's pim-ssh does, and returns the hosts that it accepts.
func (s *deployment) hosts(enrolments ...statement.Proof) map[statement.HostName]client.Host {
	s.t.Helper()
	var shown api.Hosts
	for _, proof := range enrolments {
		shown.Hosts = append(shown.Hosts, api.HostView{Enrolment: proof})
	}
	hosts, err := s.connection("alice").VerifyHosts(shown)
	s.must(err)
	return hosts
}

// user returns a user who has joined the deployment, and whose key is in a real ssh-agent.
func (s *deployment) user(person statement.Person) *clitest.User {
	s.t.Helper()
	u := clitest.NewUser(s.t, s.t.TempDir())
	u.Env["SSH_AUTH_SOCK"] = startSSHAgent(s.t, s.keys[person])
	s.join(u, person)
	return u
}

// userWithChain returns a user who joined with a different signed policy file from the one that the brokers have.
func (s *deployment) userWithChain(chain policy.Chain, person statement.Person) *clitest.User {
	s.t.Helper()
	theirs := s.chain
	defer func() { s.chain = theirs }()
	s.chain = chain
	return s.user(person)
}

func (s *deployment) join(u *clitest.User, person statement.Person) {
	s.t.Helper()
	chain, err := client.FormatChainFile(s.chain.Proofs())
	s.must(err)
	s.must(os.WriteFile(filepath.Join(u.Dir, "chain"), chain, 0o600))
	if out, stderr, code := u.Run("login", "--no-sso", filepath.Join(u.Dir, "chain"), "--person", string(person)); code != 0 {
		s.t.Fatalf("join: exit %d\n%s%s", code, out, stderr)
	}
}

// startSSHAgent starts a real ssh-agent that holds the keys, and returns its socket. The agent stops when the test ends.
func startSSHAgent(t testing.TB, keys ...ed25519.PrivateKey) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "pim-agent") // the path of a socket must be short
	if err != nil {
		t.Fatal(err)
	}
	socket, stop, err := clitest.RunSSHAgent(dir, keys...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		stop()
		os.RemoveAll(dir)
	})
	return socket
}
