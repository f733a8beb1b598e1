//go:build lab && slow && browser

package lab

import (
	"bytes"
	"encoding/asn1"
	"encoding/base64"
	"fmt"
	"io"
	"math/big"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/hiddeco/sshsig"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/lab/forger"
	"pim-ssh/packaging/test/browser/browsertest"
)

const (
	pageHost   = "approve.test"
	pageOrigin = "https://" + pageHost
)

// TestThreat_CompromisedMobileServerGetsNoMoreAccessThanTheRoleAllows gives an attacker the page, its subdomains and
// the brokers' keys. People tap whatever it asks, in Chromium. The host takes no more from those taps than the role
// says.
func TestThreat_CompromisedMobileServerGetsNoMoreAccessThanTheRoleAllows(t *testing.T) {
	parallel(t)
	s := newHostLab(t, 1)
	g := (&attack{hostLab: s}).open(t, s.hosts[0])

	site := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, "<!doctype html><title>Please tap</title>")
	}))
	defer site.Close()
	at := site.Listener.Addr().String()
	browser := browsertest.Start(t, browsertest.Name{Host: "*" + pageHost, Address: at})
	phones := map[statement.Person]phone{}
	for _, user := range []statement.Person{"alice", "bob", "carol", "dave", "frank"} {
		key := browsertest.NewPasskey(t, pageHost)
		phones[user] = phone{browser.Phone(t, key), key.Key}
	}
	tap := func(user statement.Person, origin string, kind statement.Kind, payload []byte) statement.Proof {
		phones[user].Open(origin)
		signature, err := sshsig.Sign(bytes.NewReader(payload), phones[user], sshsig.HashSHA512, kind.Namespace())
		if err != nil {
			t.Fatal(err)
		}
		return statement.Proof{Payload: payload, Signatures: [][]byte{signature.Marshal()}}
	}
	// tapped is alice's honest request for a role, and approvals that were tapped at an origin.
	tapped := func(role statement.RoleName, origin string, people ...statement.Person) func(attempt) broker.Dossier {
		return func(a attempt) broker.Dossier {
			d := grantProofOf(a.SignRequest("alice", role, hostName(a.host), 600, a.key, nil))
			for _, p := range people {
				d.Decisions = append(d.Decisions, tap(p, origin, statement.KindDecision, a.Approve(p, d.Request, nil).Payload))
			}
			return d
		}
	}
	g.adoptPolicy(t, g.deployment.NextPolicy(func(doc *policy.Document) { addPasskeyRoles(doc, phones) }), "dave", "frank")

	const onlyApproves, otherPage = "a passkey can only be used to approve", "the mobile approval server in the policy is"
	g.tryAll(t, []forgery{
		{sentence: "two taps where the role takes no passkey", why: "approvals still needed: 1",
			forge: tapped("none-of-one", pageOrigin, "bob", "carol")},
		{sentence: "two taps where the role takes one of two", why: "approvals still needed: 1",
			forge: tapped("one-of-two", pageOrigin, "bob", "carol")},
		{sentence: "a tap on a subdomain", why: otherPage, forge: tapped("one-of-one", "https://wiki."+pageHost, "bob")},
		{sentence: "a tap on another port", why: otherPage, forge: tapped("one-of-one", pageOrigin+":8443", "bob")},
		{sentence: "a request that alice tapped", why: onlyApproves, forge: func(a attempt) broker.Dossier {
			r := tap("alice", pageOrigin, statement.KindRequest, a.ask(nil).Payload)
			return grantProofOf(r, a.approveAsBob(r))
		}},
		{sentence: "a certificate for the page's key that alice tapped", why: onlyApproves, forge: func(a attempt) broker.Dossier {
			d := a.Dossier("alice", "db-admin", hostName(a.host), 600, brokertest.Key(t), "bob")
			c := a.Sign(statement.Certificate{Head: a.Head(statement.KindCertificate, "alice"),
				Grant: string(d.Stem().Grant()), Key: keyOf(t, a.key)}, "alice")
			d.Certificates = []statement.Proof{tap("alice", pageOrigin, statement.KindCertificate, c.Payload)}
			return d
		}},
	})
	g.tryPolicies(t, []forgedPolicy{{sentence: "a policy that both stewards tapped", why: onlyApproves,
		sign: func(w forger.Attacker, doc policy.Document) statement.Proof {
			p := tap("dave", pageOrigin, statement.KindPolicy, w.SignPolicy(doc, "dave").Payload)
			p.Signatures = append(p.Signatures, tap("frank", pageOrigin, statement.KindPolicy, p.Payload).Signatures...)
			return p
		}}})

	// What the stewards traded does open, so the refusals above are not those of a broken tap.
	for role, keys := range map[statement.RoleName][]statement.Person{"one-of-one": nil, "one-of-two": {"carol"}} {
		a := attempt{g, g.attacker(), brokertest.Key(t)}
		d := tapped(role, pageOrigin, "bob")(a)
		for _, p := range keys {
			d.Decisions = append(d.Decisions, a.Approve(p, d.Request, nil))
		}
		g.show(t, d)
		g.awaitGrant(t, d)
		g.wantLogin(t, "postgres", forger.CertificateKey(t, g.deployment.Certificate(d, a.key, nil), a.key))
	}
}

// addPasskeyRoles adds the phones' passkeys to the policy, and three roles. The role one-of-two, for example, needs two
// approvals, of which one may be by passkey.
func addPasskeyRoles(doc *policy.Document, phones map[statement.Person]phone) {
	doc.V = policy.Version
	doc.Page = pageOrigin
	for user, p := range phones {
		entry := doc.People[user]
		entry.Passkeys = []statement.Key{p.key}
		doc.People[user] = entry
	}
	for name, n := range map[statement.RoleName]struct{ passkeys, approvals int }{
		"none-of-one": {0, 1}, "one-of-one": {1, 1}, "one-of-two": {1, 2},
	} {
		role := doc.Roles["db-admin"]
		role.Passkeys = n.passkeys
		role.Approvals.Count = n.approvals
		doc.Roles[name] = role
	}
}

// phone is an ssh.Signer that signs with a passkey through WebAuthn in a browser tab. It shares no code with the mobile
// approval server.
type phone struct {
	*browsertest.Tab
	key statement.Key
}

func (p phone) PublicKey() ssh.PublicKey { return p.key.Public() }

func (p phone) Sign(_ io.Reader, challenge []byte) (*ssh.Signature, error) {
	got := browsertest.Eval[struct {
		Origin                  string
		Data, Client, Signature []byte
	}](p.Tab, fmt.Sprintf(`navigator.credentials.get({publicKey: {rpId: %q, userVerification: "required",
			challenge: Uint8Array.fromBase64(%q)}}).then(({response: r}) => {
		const text = bytes => new Uint8Array(bytes).toBase64()
		return {Origin: origin, Data: text(r.authenticatorData), Client: text(r.clientDataJSON), Signature: text(r.signature)}
	})`, pageHost, base64.StdEncoding.EncodeToString(challenge)))
	var numbers struct{ R, S *big.Int }
	if _, err := asn1.Unmarshal(got.Signature, &numbers); err != nil {
		return nil, err
	}
	flagsAndCounter := got.Data[32:37]
	extensions := got.Data[37:]
	rest := ssh.Marshal(struct{ Origin, Client, Extensions []byte }{[]byte(got.Origin), got.Client, extensions})
	return &ssh.Signature{Format: statement.PasskeyFormat, Blob: ssh.Marshal(numbers),
		Rest: append(bytes.Clone(flagsAndCounter), rest...)}, nil
}
