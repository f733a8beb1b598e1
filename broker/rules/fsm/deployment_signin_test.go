package fsm

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/sha256"
	"encoding/asn1"
	"encoding/base64"
	"encoding/json/v2"
	"maps"
	"math/big"
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/statement"
)

const ssoSessionLength statement.Seconds = 8 * 3600

var corpKeys = policy.KeySource{URL: "https://corp.test/keys"}

// tokenKey is an identity provider's key, derived from its ID. Its signatures are deterministic, because golden files
// contain its tokens.
type tokenKey string

func (id tokenKey) private() *ecdsa.PrivateKey {
	seed := sha256.Sum256([]byte(id))
	private, err := ecdsa.ParseRawPrivateKey(elliptic.P256(), seed[:])
	if err != nil {
		panic(err)
	}
	return private
}

func (id tokenKey) public() idtoken.Key {
	public, err := idtoken.KeyOf(string(id), id.private().Public())
	if err != nil {
		panic(err)
	}
	return public
}

func (id tokenKey) sign(t tester, claims brokertest.Claims) string {
	t.Helper()
	encode := base64.RawURLEncoding.EncodeToString
	payload, err := json.Marshal(claims, json.Deterministic(true))
	if err != nil {
		t.Fatalf("%v", err)
	}
	signed := encode([]byte(`{"alg":"ES256","kid":"`+id+`"}`)) + "." + encode(payload)
	digest := sha256.Sum256([]byte(signed))
	var pair struct{ R, S *big.Int }
	der, err := id.private().Sign(nil, digest[:], crypto.SHA256)
	if err == nil {
		_, err = asn1.Unmarshal(der, &pair)
	}
	if err != nil {
		t.Fatalf("%v", err)
	}
	return signed + "." + encode(append(pair.R.FillBytes(make([]byte, 32)), pair.S.FillBytes(make([]byte, 32))...))
}

// addDirectory adds the identity provider corp, the workload identity deploy and the role ops. Each listed user has the
// subject "id-NAME" at corp. corp:dba and deploy may request ops, which needs two approvals from corp:leads or carol.
func addDirectory(doc *policy.Document) {
	doc.Issuers = map[statement.IssuerName]policy.Issuer{"corp": {URL: "https://corp.test", KeysURL: corpKeys.URL,
		Client: "pim-ssh", Subject: "sub", Name: "name", Groups: "groups", Lasts: ssoSessionLength}}
	doc.Machines = map[statement.Person]policy.Machine{"deploy": {Issuer: "corp", Lasts: 3600,
		Claims: map[string]string{"repository_id": "42"}}}
	doc.AuditorGroups = []policy.Name{"corp:audit"}
	for person, entry := range doc.People {
		entry.Subjects = map[statement.IssuerName]string{"corp": "id-" + string(person)}
		doc.People[person] = entry
	}
	ops := labPolicy().Roles["db-admin"]
	ops.Eligible = []policy.Name{"corp:dba", "deploy"}
	ops.Sudo = nil
	ops.Trusts = []statement.IssuerName{"corp"}
	ops.Approvals.Count = 2
	ops.Approvals.From = []policy.Name{"carol", "corp:leads"}
	doc.Roles["ops"] = ops
}

// newDirectory returns a deployment with the policy of addDirectory, whose provider publishes the key k1. If change is
// not nil, it edits the role ops.
func newDirectory(t tester, change func(*policy.Role)) *deployment {
	t.Helper()
	dep := newDeployment(t)
	dep.accept(dep.signRevision(func(doc *policy.Document) {
		addDirectory(doc)
		if change != nil {
			changeRole("ops", change)(doc)
		}
	}))
	dep.listKeys("k1")
	return dep
}

// listKeys applies the command with which the leader records the keys that the provider publishes.
func (dep *deployment) listKeys(ids ...tokenKey) Decided {
	dep.t.Helper()
	set := policy.KeySet{From: corpKeys}
	for _, id := range ids {
		set.Keys = append(set.Keys, id.public())
	}
	d, err := dep.apply(SetKeys(set, dep.now).WithRulesOf(dep.state))
	if err != nil {
		dep.t.Fatalf("%v", err)
	}
	return d
}

// user is a user or CI job that has logged in with a token from the identity provider.
type user struct {
	*deployment
	person statement.Person
	key    string
	signIn statement.SignIn
}

// logInAs logs a user in through SSO now. The token is bound to the named key, and signed by the provider's newest key.
func (dep *deployment) logInAs(person statement.Person, subject, key string, groups ...string) user {
	dep.t.Helper()
	name, _, _ := strings.Cut(string(person), "@")
	return dep.userWith(person, key, "nonce", brokertest.Claims{"aud": "pim-ssh", "sub": subject, "name": name,
		"groups": groups, "auth_time": int64(dep.now)})
}

// join logs in an SSO user whom the policy does not list. Their subject is "id-NAME".
func (dep *deployment) join(name string, groups ...string) user {
	dep.t.Helper()
	return dep.logInAs(statement.Person(name+"@corp"), "id-"+name, name+" at home", groups...)
}

func (dep *deployment) startJob(key string) user {
	dep.t.Helper()
	return dep.userWith("deploy", key, "aud", brokertest.Claims{"sub": "repo:42", "repository_id": "42"})
}

func (dep *deployment) userWith(person statement.Person, key, commitmentIn string, claims brokertest.Claims) user {
	dep.t.Helper()
	salt := strings.Repeat("5a", 16)
	listed := dep.state.keysFrom(corpKeys).Listed.Keys
	maps.Copy(claims, brokertest.Claims{"iss": "https://corp.test", "iat": int64(dep.now),
		commitmentIn: statement.Commitment(dep.chain.Deployment(), publicKeyOf(key), salt)})
	signer := tokenKey("k1")
	if len(listed) > 0 {
		signer = tokenKey(listed[len(listed)-1].ID)
	}
	return user{dep, person, key, statement.SignIn{Issuer: "corp", Token: signer.sign(dep.t, claims), Salt: salt}}
}

func (u user) head(kind statement.Kind) statement.Head {
	h := u.deployment.head(kind, u.person)
	h.SignIn = u.signIn
	return h
}

// requests signs a request for ops on db1.
func (u user) requests(changes ...func(*statement.Request)) statement.Proof {
	u.t.Helper()
	r := u.draftRequest(u.person, "ops", "db1")
	r.Head = u.head(statement.KindRequest)
	r.Keys = []statement.Key{publicKeyOf(u.key + " certified")}
	for _, change := range changes {
		change(&r)
	}
	return u.sign(r, key(u.key))
}

func (u user) approves(request statement.Proof) statement.Proof {
	u.t.Helper()
	return u.sign(statement.Decision{Head: u.head(statement.KindDecision), Request: request.Hash(),
		Verdict: statement.Approve}, key(u.key))
}

func (u user) ends(how statement.How, request statement.Proof) statement.Proof {
	u.t.Helper()
	e := statement.End{Head: u.head(statement.KindEnd), How: how, Grant: grantOf(request)}
	if how == statement.Withdraw {
		e.Request = string(broker.StemOf(request.Hash()).Request())
		e.Grant = ""
	}
	return u.sign(e, key(u.key))
}

func (u user) addsKey(request statement.Proof) statement.Proof {
	u.t.Helper()
	return u.sign(statement.Certificate{Head: u.head(statement.KindCertificate), Grant: grantOf(request),
		Key: publicKeyOf(u.key + " second")}, key(u.key))
}

func (u user) reviews(request statement.Proof) statement.Proof {
	u.t.Helper()
	return u.sign(statement.Review{Head: u.head(statement.KindReview), Grant: grantOf(request), Reason: "fine"}, key(u.key))
}

// signer returns the identity under which the state machine knows the user.
func (u user) signer() Signer {
	u.t.Helper()
	signer, known := SignerOf(u.chain.Current(), u.requests())
	if !known {
		u.t.Fatalf("the token of %s is not accepted", u.person)
	}
	return signer
}

func grantOf(request statement.Proof) string { return string(broker.StemOf(request.Hash()).Grant()) }

// grantOps files a request for the role ops, and gets two approvals: one from carol, and one from lena, an SSO user in
// corp:leads.
func (dep *deployment) grantOps(request statement.Proof) statement.Proof {
	dep.t.Helper()
	dep.fileAndApprove(request, "carol")
	if dep.accept(dep.join("lena", "leads").approves(request)).Grant == "" {
		dep.t.Fatalf("two approvals, and no grant")
	}
	return request
}

// refuseWith files a message and checks that it is refused with this code. It reports whether the refusal was logged.
func (dep *deployment) refuseWith(code broker.Code, p statement.Proof) (recorded bool) {
	dep.t.Helper()
	d, err := dep.file(p)
	if err == nil || broker.ReasonOf(err).Code != code {
		dep.t.Fatalf("got %v, want %s", err, code)
	}
	return slices.Contains(kinds(d.Events), "StatementRefused")
}

// reload replaces the state with one that is decoded from its snapshot, and checks that the digest is the same.
func (dep *deployment) reload() {
	dep.t.Helper()
	restored := dep.fromSnapshot()
	if restored.Digest() != dep.state.Digest() {
		dep.t.Fatalf("the state from a snapshot has another digest")
	}
	dep.state = restored
}

// addSSOEvents adds every kind of SSO data to the state: a grant whose provider has withdrawn its key, that grant's
// budget, a CI job's request, and a blocked subject.
func addSSOEvents(dep *deployment) {
	dep.accept(signPolicy(dep.t, dep.draftRevision(func(doc *policy.Document) {
		addDirectory(doc)
		changeRole("ops", func(r *policy.Role) { r.Budget = policy.Budget{Time: 3600, Per: statement.Day} })(doc)
	}), "dave", "frank", "gwen"))
	dep.listKeys("k1")
	dep.grantOps(dep.join("zoe", "dba").requests())
	dep.listKeys("k2")
	dep.accept(dep.startJob("job").requests())
	dep.grantOps(dep.join("max", "dba").requests())
	dep.accept(dep.signSubjectBlock("dave", "max@corp", "id-max", false))
	dep.accept(dep.signSubjectBlock("dave", "yann@corp", "id-yann", false))
	dep.accept(dep.signSubjectBlock("dave", "yann@corp", "id-yann", true))
}
