package brokertest

import (
	"cmp"
	"crypto/ed25519"
	"crypto/rand"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Deployment is a test deployment: its policy chain, and the private half of every key in the policy.
type Deployment struct {
	T           testing.TB
	Chain       policy.Chain
	Keys        map[statement.Person]ssh.Signer
	PrivateKeys map[statement.Person]ed25519.PrivateKey // the same keys, for tests that write them to files
	CA          ssh.Signer
	LogKey      ssh.Signer         // signs checkpoints of the audit log
	BrokerKey   ed25519.PrivateKey // the identity key of the broker b1

	Time     statement.Time    // the time at which messages are signed; zero means now
	TokenAge statement.Seconds // how far HostToken backdates its tokens

	signIns map[statement.Person]statement.SignIn // see SignedIn
}

// Everybody lists the users in the default policy.
var Everybody = []statement.Person{"alice", "bob", "carol", "dave", "erin", "frank", "gwen", "mallory"}

// New returns a deployment with fresh keys. If edit is not nil, it changes the first policy before the stewards sign it.
func New(t testing.TB, edit func(*policy.Document)) *Deployment {
	t.Helper()
	d := &Deployment{T: t, Keys: map[statement.Person]ssh.Signer{},
		PrivateKeys: map[statement.Person]ed25519.PrivateKey{}, CA: Key(t), LogKey: Key(t), TokenAge: statement.Day}
	_, d.BrokerKey, _ = ed25519.GenerateKey(rand.Reader)
	doc := d.defaultPolicy()
	if edit != nil {
		edit(&doc)
	}
	if least := doc.MinVersion(); least > 2 { // stay at version 2 if possible, so that older builds can read the policy
		doc.V = least
	}
	if doc.HasSSO() {
		doc.V = max(doc.V, policy.SSOVersion)
	}
	d.Chain = d.firstPolicy(doc)
	return d
}

// Clock returns the time at which messages are signed.
func (d *Deployment) Clock() statement.Time { return cmp.Or(d.Time, Now()) }

func (d *Deployment) firstPolicy(doc policy.Document) policy.Chain {
	d.T.Helper()
	chain, err := policy.Genesis(d.SignPolicy(doc, doc.Stewards.People[:doc.Stewards.Threshold]...))
	d.must(err)
	return chain
}

// SignPolicy signs a document with the keys of these users, whether or not they are stewards.
func (d *Deployment) SignPolicy(doc policy.Document, stewards ...statement.Person) statement.Proof {
	d.T.Helper()
	var signers []ssh.Signer
	for _, s := range stewards {
		signers = append(signers, d.Keys[s])
	}
	return d.SignPolicyWith(doc, signers...)
}

// defaultPolicy generates a key for each user in Everybody, and returns Policy with those keys.
func (d *Deployment) defaultPolicy() policy.Document {
	signers := map[string]ssh.Signer{"b1 identity": d.BrokerSigner(), "b1 ca": d.CA, "b1 log": d.LogKey}
	for _, p := range Everybody {
		d.PrivateKeys[p], d.Keys[p] = PrivateKey(d.T)
		signers[string(p)] = d.Keys[p]
	}
	return Policy(Now(), func(name string) statement.Key { return d.keyOf(signers[name]) })
}

// Policy returns a deployment's first policy, valid for 90 days after from. It has the users in Everybody, the roles
// db-admin, root and web-deploy, and one broker, b1. keyOf must return the key for each user, and for "b1 identity",
// "b1 ca" and "b1 log". Tests that need reproducible bytes call it with fixed keys and a fixed time.
func Policy(from statement.Time, keyOf func(name string) statement.Key) policy.Document {
	doc := policy.Document{
		V: 2, Kind: statement.KindPolicy, Revision: 1, Expires: from.Add(90 * statement.Day),
		People: map[statement.Person]policy.PersonEntry{},
		Groups: map[policy.GroupName][]statement.Person{"approvers": {"bob", "carol", "gwen"},
			"engineers": {"alice", "erin"}},
		Stewards:  policy.Stewards{Threshold: 1, People: []statement.Person{"dave"}},
		Operators: []statement.Person{"dave"}, Auditors: []statement.Person{"frank"},
		Brokers: map[statement.BrokerName]policy.Broker{"b1": {Address: "b1:7443", Identity: keyOf("b1 identity"),
			CA: keyOf("b1 ca"), Log: keyOf("b1 log")}},
	}
	for _, p := range Everybody {
		doc.People[p] = policy.PersonEntry{Keys: []statement.Key{keyOf(string(p))}, Account: statement.Account(p)}
	}

	one := policy.Approvals{Count: 1, From: []policy.Name{"approvers"}}
	role := policy.Role{Longest: 4 * 3600, Default: 3600, Pending: 24 * 3600,
		Offline: policy.Offline{Mode: policy.OfflineWindow}}
	db := role
	root := role
	web := role

	db.Hosts.Labels = map[string]string{"tier": "db"}
	db.Accounts = []statement.Account{"postgres"}
	db.Eligible = []policy.Name{"engineers"}
	db.Approvals = one
	db.Sudo = []policy.SudoRule{{As: "postgres", Commands: []policy.Command{policy.All}},
		{As: "root", Commands: []policy.Command{"/usr/bin/systemctl restart postgresql"}}}

	root.Hosts.Any = true
	root.Accounts = []statement.Account{"root"}
	root.Eligible = []policy.Name{"alice", "bob"}
	root.Longest = 3600
	root.Sudo = []policy.SudoRule{{As: "root", Commands: []policy.Command{policy.All}}}
	root.Approvals = policy.Approvals{Count: 2, From: []policy.Name{"approvers"}}

	web.Hosts.Labels = map[string]string{"tier": "web"}
	web.Accounts = []statement.Account{"deploy"}
	web.Eligible = []policy.Name{"engineers"}
	web.Approvals = policy.Approvals{None: true}
	web.PlainKey = true
	web.Longest = 8 * 3600

	doc.Roles = map[statement.RoleName]policy.Role{"db-admin": db, "root": root, "web-deploy": web}
	return doc
}

// BrokerSigner returns a signer for the identity key of the broker b1.
func (d *Deployment) BrokerSigner() ssh.Signer {
	d.T.Helper()
	signer, err := ssh.NewSignerFromSigner(d.BrokerKey)
	d.must(err)
	return signer
}

// SignPolicyWith signs a policy with the given keys, whoever they belong to.
func (d *Deployment) SignPolicyWith(doc policy.Document, signers ...ssh.Signer) statement.Proof {
	d.T.Helper()
	payload, err := policy.Draft(doc)
	d.must(err)
	proof, err := statement.SignPayload(statement.KindPolicy, payload, signers...)
	d.must(err)
	return proof
}

// NextPolicy returns an unsigned next revision of the policy. If edit is not nil, it changes that revision.
func (d *Deployment) NextPolicy(edit func(*policy.Document)) policy.Document {
	d.T.Helper()
	doc, err := policy.Parse(d.Chain.Proof(d.Chain.Ref().Revision).Payload)
	d.must(err)
	next := d.Chain.Next(*doc, Now()+90*24*3600)
	if edit != nil {
		edit(&next)
	}
	return next
}

// AdoptPolicy appends a signed policy to the deployment's chain.
func (d *Deployment) AdoptPolicy(p statement.Proof) {
	d.T.Helper()
	chain, err := d.Chain.Advance(p)
	d.must(err)
	d.Chain = chain
}

func (d *Deployment) keyOf(s ssh.Signer) statement.Key {
	d.T.Helper()
	k, err := statement.KeyOf(s.PublicKey())
	d.must(err)
	return k
}

func (d *Deployment) must(err error) {
	d.T.Helper()
	if err != nil {
		d.T.Fatal(err)
	}
}
