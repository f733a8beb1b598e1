package join

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/invite"
	"pim-ssh/broker/server/servertest"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/pool"
	"pim-ssh/pam/storage"
)

func TestJoinCodeEnrolsOnlyOneMachineOnce(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	db1 := newMachine(t)
	thief := newMachine(t)
	line := s.add("db1")
	s.must(db1.join(t.Context(), line))
	identity := db1.identity()

	thief.wantRefused(line, broker.Conflict, "already used by another machine")
	thief.wantUntouched()
	thief.ID = db1.ID // a clone
	thief.wantRefused(line, broker.Conflict, "already used by another machine")

	other := s.add("db2")
	db1.wantRefused(other, broker.Conflict, "already enrolled as db1")
	db1.wantRefused(s.add("db1"), broker.Conflict, "already enrolled as db1")
	s.must(thief.join(t.Context(), other)) // neither refusal has used up the line or the machine

	s.must(db1.join(t.Context(), line))
	s.must(db1.AgentDir.PutTime(storage.EnrolledFile, brokertest.Now())) // as the agent does
	db1.clock.Pass(48 * time.Hour)
	s.must(db1.join(t.Context(), line))
	if db1.identity() != identity || s.identityOf("db1") != identity {
		t.Error("db1 has another identity")
	}
}

// With the token's key, a thief could sign an enrolment of another machine, and a hostile broker could show it to users.
func TestThreat_UsedJoinCodeDoesNotRevealTokenKey(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	line := s.add("db1")
	s.must(newMachine(t).join(t.Context(), line))
	if kept, err := s.operator().SealedMail(t.Context(), line.Mailbox()); err != nil || len(kept.Letter) > 0 {
		t.Errorf("the broker still has a letter of %d bytes: %v", len(kept.Letter), err)
	}
}

func TestOnlyOneOfTwoMachinesRacingWithSameJoinCodeEnrols(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	first := newMachine(t)
	second := newMachine(t)
	clone := newMachine(t)
	line := s.add("db1")
	clone.ID = first.ID // so it gets past the mailbox
	in, err := second.Fetch(t.Context(), line)
	s.must(err)
	s.must(first.join(t.Context(), line))
	for m, want := range map[machine]string{second: "already used by another machine", clone: "already been used by host db1"} {
		if err := m.Enrol(t.Context(), in); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
		m.wantRefused(line, broker.Conflict, want)
		if !m.AgentDir.MayEnrolAgain() {
			t.Error("the machine would refuse a new join code")
		}
	}
}

func TestWrongUnknownOrExpiredJoinCodeChangesNothing(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	m := newMachine(t)
	m.wantRefused(s.newJoinCode(invite.User), broker.Invalid, "adds a user, not a host")
	m.wantRefused(s.newJoinCode(invite.Host), broker.Missing, "does not know the join code")
	m.wantRefused(s.newJoinCode(invite.Pool), broker.Denied, "no pool in the policy accepts this join code")
	line := s.add("db1")
	extended := line
	extended.Expires += 3600
	m.wantRefused(extended, broker.Missing, "does not know the join code")
	m.clock.Pass(time.Hour)
	m.wantRefused(line, broker.Denied, "the join code expired")
	m.wantUntouched()
}

func TestMaliciousBrokerCannotSwapPolicyOrHostTokenDuringJoin(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	m := newMachine(t)
	line := s.add("db1")
	other := s.add("db2")
	own := brokertest.New(t, func(doc *policy.Document) { doc.Brokers = s.Chain.Current().Brokers })

	s.answer("GET /v1/policy", func(w http.ResponseWriter, r *http.Request) {
		if r.FormValue("after") == "0" {
			s.with(api.Policies{Policies: own.Chain.Proofs()})(w, r)
			return
		}
		s.with(api.Policies{})(w, r)
	})
	m.wantRefused(line, broker.Denied, "did not send the policy that this join code names")

	othersMail, err := s.operator().SealedMail(t.Context(), other.Mailbox())
	s.must(err)
	for _, mail := range []invite.SealedMail{othersMail, {Letter: s.letter(line, "db2", s.Keys["dave"])}, {}} {
		s.answer("GET /v1/mailboxes/", s.with(mail))
		m.wantRefused(line, broker.Denied, "forged or damaged letter")
	}

	// Even with the line, a broker cannot sign a token of its own.
	s.answer("GET /v1/mailboxes/", s.with(invite.SealedMail{Letter: line.SealLetter(s.letter(line, "db2", s.BrokerSigner()))}))
	m.wantRefused(line, "", "not signed by an operator")
	m.wantUntouched()

	s.lie.Store(nil)
	s.must(m.join(t.Context(), line))
}

func TestManInTheMiddleDuringJoinSeesOnlyPolicyRequest(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	m := newMachine(t)
	middle := servertest.Listen(t)
	line := s.add("db1")
	key, _ := brokertest.PrivateKey(t)
	servertest.ServeHandler(t, middle, key, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/v1/policy" {
			t.Errorf("the proxy received %s", r.URL)
		}
		s.broker.ServeHTTP(w, r)
	})
	m.Broker = middle.Addr().String()
	m.wantRefused(line, broker.Denied, "does not have a broker's key")
	m.wantUntouched()
}

func TestInterruptedJoinResumesFromAnyStep(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	for name, step := range map[statement.HostName]struct {
		request   string
		isHandled bool // only the answer is lost
	}{
		"h1": {"GET /v1/policy", false}, "h2": {"GET /v1/mailboxes/", false},
		"h3": {"POST /v1/mailboxes/", false}, "h4": {"POST /v1/mailboxes/", true},
		"h5": {"POST /v1/statements", false}, "h6": {"POST /v1/statements", true},
	} {
		m := newMachine(t)
		line := s.add(name)
		s.answer(step.request, func(_ http.ResponseWriter, r *http.Request) {
			if step.isHandled {
				s.broker.ServeHTTP(httptest.NewRecorder(), r)
			}
			panic(http.ErrAbortHandler)
		})
		m.wantRefused(line, broker.Unavailable, "")
		s.lie.Store(nil)
		if err := m.join(t.Context(), line); err != nil || s.identityOf(name) != m.identity() || m.AgentDir.MayEnrolAgain() {
			t.Errorf("after %v: %v", step, err)
		}
	}
}

func TestNewJoinCodeWorksAfterInterruptedOneExpired(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	m := newMachine(t)
	line := s.add("db1")
	s.answer("POST /v1/statements", func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	m.wantRefused(line, broker.Unavailable, "")
	s.lie.Store(nil)
	m.clock.Pass(time.Hour)
	m.wantRefused(line, broker.Denied, "the join code expired")
	m.clock.Pass(-time.Hour)
	s.must(m.join(t.Context(), s.add("db1")))
	if s.identityOf("db1") != m.identity() {
		t.Error("db1 is not enrolled")
	}
}

func TestRepeatedJoinSucceedsOfflineUnlessHostIsCloneOrRemoved(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	m := newMachine(t)
	line := s.add("db1")
	s.must(m.join(t.Context(), line))
	s.answer("", func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	m.wantRefused(line, broker.Unavailable, "") // the agent has not confirmed the enrolment yet
	s.must(m.AgentDir.PutTime(storage.EnrolledFile, brokertest.Now()))
	s.must(m.join(t.Context(), line))

	asUsers := line
	asUsers.Kind = invite.User
	m.wantRefused(asUsers, broker.Invalid, "adds a user, not a host")

	s.must(m.AgentDir.PutTime(storage.UnknownHostFile, brokertest.Now()))
	m.wantRefused(line, broker.Unavailable, "")

	own := m.ID
	m.ID = statement.HashOf([]byte("a copy"))
	m.wantRefused(line, "", "different machine-id")
	m.ID = own

	s.must(m.AgentDir.Put([]byte("{"), storage.PolicyDir, storage.PolicyName(2)))
	m.wantRefused(line, "", storage.PolicyName(2))

	s.must(m.AgentDir.Put([]byte("{}"), storage.RemovalFile))
	m.wantRefused(line, broker.Denied, "an operator has since removed host db1")
}

func TestADamagedEnrolmentIsReplacedOnlyAfterTheHostWasRemoved(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	m := newMachine(t)
	s.must(m.AgentDir.Put([]byte("{"), storage.EnrolmentFile))
	line := s.add("db1")
	if _, err := m.Fetch(t.Context(), line); err == nil || !strings.Contains(err.Error(), storage.EnrolmentFile) {
		t.Errorf("got %v", err)
	}
	s.must(m.AgentDir.PutTime(storage.EnrolledFile, brokertest.Now()))
	s.must(m.AgentDir.Put([]byte("{}"), storage.RemovalFile))
	s.must(m.join(t.Context(), line))
	if s.identityOf("db1") != m.identity() {
		t.Error("db1 is not enrolled")
	}
}

func TestLocalFailureIsReportedAndDoesNotUseUpJoinCode(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	fault := errors.New("a local fault")
	line := s.add("db1")
	for want, spoil := range map[string]func(machine){
		"no host keys": func(m machine) {
			m.HostKeys = func(context.Context) ([]statement.Key, error) { return nil, errors.New("no host keys") }
		},
		fault.Error():    func(m machine) { m.Random = iotest.ErrReader(fault) },
		"cannot connect": func(m machine) { m.Uplink.Socket = filepath.Join(t.TempDir(), "none") },
	} {
		m := newMachine(t)
		in, err := m.Fetch(t.Context(), line)
		s.must(err)
		spoil(m)
		if err := m.Enrol(t.Context(), in); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	m := newMachine(t)
	s.must(m.join(t.Context(), line))

	in, err := m.Fetch(t.Context(), line) // now from the saved token
	s.must(err)
	m.Random = iotest.ErrReader(fault)
	if err := m.Enrol(t.Context(), in); !errors.Is(err, fault) {
		t.Errorf("without random bytes: %v", err)
	}
	s.must(m.AgentDir.Put([]byte("{"), storage.EnrolmentFile))
	if err := m.Enrol(t.Context(), in); err == nil || !strings.Contains(err.Error(), storage.EnrolmentFile) {
		t.Errorf("with a damaged token: %v", err)
	}
}

func TestJoinSucceedsIfTheBrokerForgetsTheCodeAfterSendingTheToken(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	m := newMachine(t)
	s.answer("POST /v1/mailboxes/", func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusNotFound)
		s.with(api.Problem{Kind: string(broker.Missing), Message: "no such mailbox"})(w, r)
	})
	s.must(m.join(t.Context(), s.add("db1")))
}

// poolJoinCode creates a join code for the pool app, as pim-ssh host add --pool app does.
func (s *site) poolJoinCode() invite.Line {
	line := s.newJoinCode(invite.Pool)
	_, key := line.ProvisioningKey(s.Chain.Current())
	s.setPoolKeys(append([]statement.Key{key}, s.Chain.Current().Pools["app"].Keys...)...)
	line.Pin = s.Chain.Ref().Hash
	return line
}

func (s *site) setPoolKeys(keys ...statement.Key) {
	revision := s.SignPolicy(s.NextPolicy(func(doc *policy.Document) {
		app := doc.Pools["app"]
		app.Keys = keys
		doc.Pools = map[statement.PoolName]policy.Pool{"app": app}
	}), "dave")
	_, err := s.operator().Submit(s.t.Context(), revision)
	s.must(err)
	s.AdoptPolicy(revision)
}

// joinPool joins with a pool's join code, as pim-hostd join does.
func (m machine) joinPool(s *site, line invite.Line, hostname string) Invitation {
	m.t.Helper()
	in, err := m.Fetch(m.t.Context(), line)
	s.must(err)
	chain, key, err := in.PoolFiles()
	s.must(err)
	dir := m.t.TempDir()
	settings := pool.Settings{Name: in.Pool, Chain: filepath.Join(dir, "chain"), Key: filepath.Join(dir, "key"), KeyType: statement.Ed25519}
	s.must(os.WriteFile(settings.Chain, chain, 0o600))
	s.must(os.WriteFile(settings.Key, key, 0o600))
	s.must((&pool.Machine{Settings: settings, AgentDir: m.AgentDir, RunDir: dir, Uplink: m.Uplink, ID: m.ID, Hostname: hostname,
		Addresses: func() []netip.Addr { return []netip.Addr{netip.MustParseAddr(brokertest.PoolAddress)} },
		HostKeys:  m.HostKeys, Clock: m.Clock, Random: m.Random, Log: m.Log,
		Start: func(context.Context) error { return nil }}).Enrol(m.t.Context(), in.ChangesKey))
	s.must(m.AgentDir.PutTime(storage.EnrolledFile, brokertest.Now()))
	return in
}

func TestOnePoolJoinCodeEnrolsManyMachines(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	one := newMachine(t)
	two := newMachine(t)
	db1 := newMachine(t)
	s.must(db1.join(t.Context(), s.add("db1")))
	line := s.poolJoinCode()
	var calls atomic.Int32
	s.answer("GET /v1/policy", func(w http.ResponseWriter, r *http.Request) {
		if calls.Add(1) == 1 { // the broker is down while the first machine boots
			panic(http.ErrAbortHandler)
		}
		s.broker.ServeHTTP(w, r)
	})
	if one.joinPool(s, line, "one").ChangesKey {
		t.Error("a new machine has no key to change")
	}
	two.joinPool(s, line, "app-two")
	if s.identityOf("app-one") != one.identity() || s.identityOf("app-two") != two.identity() {
		t.Error("the machines are not enrolled")
	}
	if _, err := db1.Fetch(t.Context(), line); err == nil || !strings.Contains(err.Error(), "not a host of this join code's pool") {
		t.Errorf("an enrolled host: %v", err)
	}
	other := newSite(t)
	one.wantRefused(other.poolJoinCode(), broker.Conflict, "not a host of this join code's pool")
	newer := s.poolJoinCode()
	if one.joinPool(s, newer, "one").IsRepeated || !one.joinPool(s, newer, "one").IsRepeated || s.identityOf("app-one") != one.identity() {
		t.Error("the host has not taken the new key")
	}

	_, key := newer.ProvisioningKey(s.Chain.Current())
	s.setPoolKeys(key)
	for i, revision := range s.Chain.Proofs() { // as the agent does
		s.must(one.AgentDir.PutJSON(revision, storage.PolicyDir, storage.PolicyName(uint64(i+1))))
	}
	one.wantRefused(line, broker.Denied, "no pool in the policy accepts this join code")
}

func TestPoolJoinCodeIsRefusedIfExpiredOrForAnotherPolicy(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	m := newMachine(t)
	line := s.poolJoinCode()
	otherPin := line
	otherPin.Pin = statement.HashOf([]byte("another policy"))
	m.wantRefused(otherPin, broker.Denied, "did not send the policy that this join code names")
	m.clock.Pass(time.Hour)
	if _, err := m.Fetch(t.Context(), line); err == nil || !strings.Contains(err.Error(), "the join code expired") {
		t.Errorf("got %v", err)
	}
}

func TestCancelledJoinReportsBrokersUnavailableNotBadJoinCode(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	m := newMachine(t)
	line := s.poolJoinCode()
	s.answer("", func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	m.Clock.After = func(time.Duration) <-chan time.Time { cancel(); return nil }
	if _, err := m.Fetch(ctx, line); broker.KindOf(err) != broker.Unavailable {
		t.Errorf("got %v", err)
	}
}
