package inprocess

import (
	"crypto/rand"
	"encoding/base64"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/api"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
	"pim-ssh/cmd/pim-ssh/test/clitest"
)

// Reads are signed with a session's key, which can sign nothing else.
func TestSecurityKeyIsTouchedOnceForManyReadsAndOncePerRequest(t *testing.T) {
	o := startHostileBroker(t, realIdentity)
	key := clitest.CountingKey{SecurityKey: signtest.SecurityEd25519("alice"), Times: new(atomic.Int32)}
	public, err := statement.KeyOf(key.PublicKey())
	o.must(err)
	o.chain, err = o.chain.Advance(o.revise(o.chain, func(doc *policy.Document) {
		people := map[statement.Person]policy.PersonEntry{}
		for person, entry := range doc.People {
			people[person] = entry
		}
		people["alice"] = policy.PersonEntry{Keys: []statement.Key{public}, Account: "alice"}
		doc.People = people
	}))
	o.must(err)
	reads := make(chan http.Header, 16)
	o.reads = reads
	alice := clitest.NewUser(t, t.TempDir())
	alice.Env["SSH_AUTH_SOCK"] = signtest.Agent(t, key)
	o.join(alice, "alice")
	if n := key.Times.Load(); n != 0 {
		t.Errorf("joining took %d touches", n)
	}
	for range 3 {
		if out, stderr, code := alice.Run("host", "list"); code != 0 {
			t.Fatalf("exit %d\n%s%s", code, out, stderr)
		}
	}
	if n := key.Times.Load(); n != 1 {
		t.Errorf("three reads took %d touches, want 1", n)
	}
	o.checkSessionKey(<-reads, public)
	o.approvers = nil
	if out, stderr, code := alice.Run("request", "db-admin@db1", "--why", "x", "--no-wait"); code != 0 {
		t.Fatalf("exit %d\n%s%s", code, out, stderr)
	}
	if n := key.Times.Load(); n != 2 {
		t.Errorf("a request took %d touches, want 1", n-1)
	}
}

// checkSessionKey checks the headers of a read request. A session key must have signed the request, and the user's key
// must have signed that session, for at most 12 hours.
func (s *deployment) checkSessionKey(header http.Header, person statement.Key) {
	s.t.Helper()
	session, isSession := s.openHeader(header.Get(api.HeaderSession), person).(statement.Session)
	if !isSession {
		s.t.Fatal("no session statement came with the read")
	}
	if _, isRead := s.openHeader(header.Get(api.HeaderProof), session.Key).(statement.Read); !isRead {
		s.t.Error("the session's key signed no read")
	}
	if life := session.Until.Sub(session.Created); life > 12*3600 {
		s.t.Errorf("the session lasts %d s", life)
	}
}

func (s *deployment) openHeader(header string, signer statement.Key) statement.Body {
	s.t.Helper()
	data, err := base64.StdEncoding.DecodeString(header)
	s.must(err)
	proof, err := statement.ParseProof(data)
	s.must(err)
	opened, err := statement.Open(proof)
	s.must(err)
	if opened.Signers[0].Key != signer {
		s.t.Errorf("signed by %s, want %s", opened.Signers[0].Key.Fingerprint(), signer.Fingerprint())
	}
	return opened.Body
}

// A command may wait for longer than its session lasts, and a clock may be set back.
func TestSessionForReadingFromBrokersIsRenewedIfExpiredOrNotYetValid(t *testing.T) {
	o := startHostileBroker(t, realIdentity)
	alice := clitest.NewUser(t, t.TempDir())
	signer, err := ssh.NewSignerFromKey(o.keys["alice"])
	o.must(err)
	alice.Env["SSH_AUTH_SOCK"] = signtest.Agent(t, signer)
	o.join(alice, "alice")
	now := time.Now()
	env := alice.CommandEnv()
	env.Now = func() time.Time { return now }
	env.Random = rand.Reader
	c, err := env.Offline()
	o.must(err)
	reader, err := c.Reader(t.Context())
	o.must(err)
	header, err := reader.Sign("GET", "/")
	o.must(err)
	o.checkSessionKey(header, signtest.Public(signer))
	before, err := c.API(t.Context())
	o.must(err)

	now = now.Add(12 * time.Hour)
	header, err = reader.Sign("GET", "/")
	o.must(err)
	o.openHeader(header.Get(api.HeaderProof), signtest.Public(signer))
	if after, err := c.API(t.Context()); err != nil || after == before {
		t.Errorf("the session was not renewed: %v", err)
	}

	now = now.Add(-time.Hour)
	reader, err = c.Reader(t.Context())
	o.must(err)
	if created := o.body(*reader.Session).Header().Created; created > c.Clock() {
		t.Errorf("the session starts in the future, at %s", created)
	}
}
