package main

import (
	"crypto/ed25519"
	"crypto/rand"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/agent"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/packaging/test/wait"
)

// deployment is one of brokertest whose statements get their heads from the real client.
type deployment struct {
	t          testing.TB
	base       *brokertest.Deployment // signs policies
	keys       map[statement.Person]ed25519.PrivateKey
	identity   ed25519.PrivateKey // of the one broker
	ca, log    ssh.Signer         // of the one broker
	hostKey    ed25519.PrivateKey
	chain      policy.Chain
	enrolments []statement.Proof
	machines   map[statement.HostName]ed25519.PrivateKey // identities
}

// newDeployment signs the policy with one broker at the address.
func newDeployment(t testing.TB, address string) *deployment {
	t.Helper()
	return newDeploymentWith(t, func(doc *policy.Document) {
		one := doc.Brokers["b1"]
		one.Address = address
		doc.Brokers["b1"] = one
	})
}

// newDeploymentWith signs the policy of brokertest, changed by one function, and enrols the hosts db1 and web1.
func newDeploymentWith(t testing.TB, edit func(*policy.Document)) *deployment {
	t.Helper()
	d := brokertest.New(t, edit)
	s := &deployment{t: t, base: d, keys: d.PrivateKeys, identity: d.BrokerKey, ca: d.CA, log: d.LogKey, chain: d.Chain,
		hostKey: newKey(t), machines: map[statement.HostName]ed25519.PrivateKey{}}
	s.enrolments = []statement.Proof{s.enrol("db1", map[string]string{"tier": "db"}),
		s.enrol("web1", map[string]string{"tier": "web"})}
	return s
}

// revise signs a revision that can follow the chain, changed by one function.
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

func newKey(t testing.TB) ed25519.PrivateKey {
	t.Helper()
	private, _ := brokertest.PrivateKey(t)
	return private
}

func (s *deployment) public(private ed25519.PrivateKey) statement.Key { return publicKey(s.t, private) }

func publicKey(t testing.TB, private ed25519.PrivateKey) statement.Key {
	t.Helper()
	key, err := client.PublicKey(private)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

func (s *deployment) signer(private ed25519.PrivateKey) ssh.Signer {
	s.t.Helper()
	signer, err := ssh.NewSignerFromKey(private)
	s.must(err)
	return signer
}

// head returns the head of a statement as the person's own program makes it.
func (s *deployment) head(person statement.Person, kind statement.Kind) statement.Head {
	s.t.Helper()
	head, err := s.connection(person).Head(kind, client.FilingLife)
	s.must(err)
	return head
}

// request signs a request for db-admin on db1, changed by one function.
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

// enrol returns the enrolment of a host under a token of the operator dave.
func (s *deployment) enrol(name statement.HostName, labels map[string]string) statement.Proof {
	s.t.Helper()
	once := newKey(s.t)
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
	identity := newKey(s.t)
	s.machines[name] = identity
	return s.sign(statement.Enrolment{
		Head: head, Token: token, MachineID: statement.HashOf([]byte(name)), Identity: s.public(identity),
		HostKeys: []statement.Key{s.public(s.hostKey)},
	}, once, identity)
}

// report signs a report of a host with its identity or another key.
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

// connection returns the connection of a person who has joined and has asked no broker yet.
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

// read verifies a dossier as the person's program does.
func (s *deployment) read(person statement.Person, d broker.Dossier) (client.Request, error) {
	return s.connection(person).VerifyDossier(d)
}

// hosts verifies enrolments as alice's program does.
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

// user runs pim-ssh as one person, with directories of their own and a real ssh-agent.
type user struct {
	t   testing.TB
	dir string
	env map[string]string
	now func() time.Time
}

// user makes directories and an ssh-agent with the person's key, and joins the deployment.
func (s *deployment) user(person statement.Person) *user {
	s.t.Helper()
	u := newUser(s.t, s.t.TempDir())
	u.env["SSH_AUTH_SOCK"] = startSSHAgent(s.t, s.keys[person])
	s.join(u, person)
	return u
}

// userWithChain returns a user who joined with another policy chain than the brokers have.
func (s *deployment) userWithChain(chain policy.Chain, person statement.Person) *user {
	s.t.Helper()
	theirs := s.chain
	defer func() { s.chain = theirs }()
	s.chain = chain
	return s.user(person)
}

func (s *deployment) join(u *user, person statement.Person) {
	s.t.Helper()
	chain, err := client.FormatChainFile(s.chain.Proofs())
	s.must(err)
	s.must(os.WriteFile(filepath.Join(u.dir, "chain"), chain, 0o600))
	if out, stderr, code := u.run("join", filepath.Join(u.dir, "chain"), "--person", string(person)); code != 0 {
		s.t.Fatalf("join: exit %d\n%s%s", code, out, stderr)
	}
}

func newUser(t testing.TB, dir string) *user {
	t.Helper()
	s := &user{t: t, dir: dir, env: userEnvironment(dir), now: time.Now}
	for _, sub := range []string{"home", "run"} {
		if err := os.MkdirAll(filepath.Join(dir, sub), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

func userEnvironment(dir string) map[string]string {
	return map[string]string{
		"HOME": filepath.Join(dir, "home"), "XDG_RUNTIME_DIR": filepath.Join(dir, "run"),
		"XDG_CONFIG_HOME": filepath.Join(dir, "config"), "XDG_STATE_HOME": filepath.Join(dir, "state"),
	}
}

// run runs the program in this process and returns what it printed and its exit code.
func (s *user) run(args ...string) (stdout, stderr string, code int) {
	s.t.Helper()
	results := s.outputFile()
	messages := s.outputFile()
	defer results.Close()
	defer messages.Close()
	code = run(&cli.Env{
		Dial: dialLoopback, LookupHost: lookUpLoopback,
		Stdout: results, Stderr: messages, Getenv: func(k string) string { return s.env[k] }, Now: s.now,
		Random: rand.Reader, UID: os.Getuid(),
	}, append([]string{"--no-input"}, args...))
	return s.contents(results), s.contents(messages), code
}

func (s *user) outputFile() *os.File {
	s.t.Helper()
	file, err := os.CreateTemp(s.dir, "output-*")
	if err != nil {
		s.t.Fatal(err)
	}
	return file
}

func (s *user) contents(file *os.File) string {
	s.t.Helper()
	data, err := os.ReadFile(file.Name())
	if err != nil {
		s.t.Fatal(err)
	}
	os.Remove(file.Name())
	return string(data)
}

// startSSHAgent runs a real ssh-agent until the test ends, holding the keys, and returns its socket.
func startSSHAgent(t testing.TB, keys ...ed25519.PrivateKey) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "pim-agent") // a socket's path is short
	if err != nil {
		t.Fatal(err)
	}
	socket, stop, err := runSSHAgent(dir, keys...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		stop()
		os.RemoveAll(dir)
	})
	return socket
}

// runSSHAgent starts a real ssh-agent in dir and loads the keys. The caller stops it.
func runSSHAgent(dir string, keys ...ed25519.PrivateKey) (socket string, stop func(), err error) {
	socket = filepath.Join(dir, "agent")
	cmd := exec.Command("ssh-agent", "-D", "-a", socket)
	if err := cmd.Start(); err != nil {
		return "", nil, err
	}
	stop = func() {
		cmd.Process.Kill()
		cmd.Wait()
	}
	connection, err := dialSoon(socket)
	if err != nil {
		stop()
		return "", nil, err
	}
	defer connection.Close()
	client := agent.NewClient(connection)
	for _, key := range keys {
		if err := client.Add(agent.AddedKey{PrivateKey: key}); err != nil {
			stop()
			return "", nil, err
		}
	}
	return socket, stop, nil
}

// dialSoon waits until a program that was just started listens.
func dialSoon(socket string) (connection net.Conn, err error) {
	err = wait.Retry(time.Minute, func() error {
		connection, err = net.Dial("unix", socket)
		return err
	})
	return connection, err
}

// cliEnv returns the environment of a command, for tests of single steps.
func (s *user) cliEnv() *cli.Env {
	s.t.Helper()
	out := s.outputFile()
	s.t.Cleanup(func() { out.Close() })
	env := &cli.Env{
		Dial: dialLoopback, LookupHost: lookUpLoopback,
		Stdout: out, Stderr: out, Getenv: func(k string) string { return s.env[k] }, Now: s.now, Random: rand.Reader,
		UID: os.Getuid(),
	}
	env.OpenTerminal()
	return env
}
