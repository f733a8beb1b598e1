package pool

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/uplink/uplinktest"
)

// booted is a pool machine that has booted from an image, with a scripted broker.
type booted struct {
	*Machine
	t      *testing.T
	pools  *brokertest.Pools
	broker *hosttest.ScriptedBroker
	clock  *hosttest.FakeClock
	starts int
}

// boot returns a machine in the pool app. Its image has the deployment's current signed policy file.
func boot(t *testing.T, p *brokertest.Pools) *booted {
	t.Helper()
	dir := t.TempDir()
	b := &booted{t: t, pools: p, broker: hosttest.NewScriptedBroker(t, p.Deployment, p.BrokerKey), clock: &hosttest.FakeClock{}}
	b.show(p.Chain.Proofs())
	log := new(hosttest.Journal).Logger()
	files, err := storage.NewAgentDir(filepath.Join(dir, "host"), log, b.clock.Wall)
	b.must(err)
	b.Machine = &Machine{AgentDir: files, RunDir: dir, Uplink: uplinktest.Start(t), Broker: b.broker.Address(), ID: hosttest.MachineID,
		Settings: Settings{Name: "app", Chain: filepath.Join(dir, "chain"), Key: filepath.Join(dir, "key"), KeyType: statement.Ed25519},
		Hostname: "VM7.internal", HostKeys: hosttest.ReadHostKeys, Clock: b.clock.Clock(), Random: rand.Reader, Log: log,
		Start: func(context.Context) error { b.starts++; return nil }}
	b.Clock.After = func(time.Duration) <-chan time.Time {
		t.Fatal("the machine waits to try again")
		return nil
	}
	b.moveTo(brokertest.PoolAddress)
	chain, err := client.FormatChainFile(p.Chain.Proofs())
	b.must(err)
	b.must(os.WriteFile(b.Chain, chain, 0o600))
	key, err := ssh.MarshalPrivateKey(p.PoolKey, "")
	b.must(err)
	b.must(os.WriteFile(b.Key, pem.EncodeToMemory(key), 0o600))
	return b
}

func (b *booted) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

func (b *booted) show(chain []statement.Proof) { b.broker.Policies.Store(&chain) }

func (b *booted) moveTo(address string) {
	b.Addresses = func() []netip.Addr {
		return []netip.Addr{netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr(address)}
	}
}

// inCloud moves the machine to the pool web, where it enrols with a cloud's instance token. Its token command gets the
// token from the test, through two named pipes.
func (b *booted) inCloud(instance *string) {
	dir := b.t.TempDir()
	question := filepath.Join(dir, "audience")
	answer := filepath.Join(dir, "token")
	b.must(syscall.Mkfifo(question, 0o600))
	b.must(syscall.Mkfifo(answer, 0o600))
	b.Name = "web"
	b.Key = ""
	b.TokenCommand = fmt.Sprintf(`echo "$PIM_SSH_AUDIENCE" >%s; head -n 1 %s`, question, answer)
	questions, err := os.OpenFile(question, os.O_RDWR, 0)
	b.must(err)
	answers, err := os.OpenFile(answer, os.O_RDWR, 0)
	b.must(err)
	b.t.Cleanup(func() { questions.Close(); answers.Close() })
	go func() {
		for line := make([]byte, 200); ; {
			n, err := questions.Read(line)
			if err != nil {
				return
			}
			cloud := b.pools.Cloud
			_, _ = io.WriteString(answers, cloud.Token(brokertest.Claims{"iss": cloud.Issuer().URL, "sub": "web", "instance": *instance,
				"aud": string(bytes.TrimSpace(line[:n])), "iat": b.clock.Wall().Unix()})+"\n")
		}
	}()
}

// enrol enrols the machine and marks it as enrolled, as the agent does. It returns how many enrolments the broker has
// accepted so far.
func (b *booted) enrol() int {
	b.t.Helper()
	b.must(b.Enrol(b.t.Context(), false))
	b.must(b.AgentDir.PutTime(storage.EnrolledFile, b.Clock.Now()))
	return len(b.broker.Posted())
}

func (b *booted) held() storage.Contents {
	b.t.Helper()
	contents, err := b.AgentDir.Load()
	b.must(err)
	return contents
}

func (b *booted) wantError(renew bool, part string) {
	b.t.Helper()
	if err := b.Enrol(b.t.Context(), renew); err == nil || !strings.Contains(err.Error(), part) {
		b.t.Fatalf("got %v, want %q", err, part)
	}
}

func revise(p *brokertest.Pools, change func(*policy.Document)) {
	p.AdoptPolicy(p.SignPolicy(p.NextPolicy(change), "dave"))
}

func TestOldImageFetchesNewerPolicyAndEnrolsOnce(t *testing.T) {
	p := brokertest.NewWithPools(t, func(doc *policy.Document) { doc.Pools = nil })
	b := boot(t, p)
	b.wantError(false, "no such pool in the policy: app")
	newKey, _ := brokertest.PrivateKey(t)
	revise(p, p.AddTo)
	revise(p, func(doc *policy.Document) {
		b1 := doc.Brokers["b1"]
		b1.Identity, _ = statement.KeyOfPublic(newKey.Public())
		doc.Brokers["b1"] = b1
	})
	b.broker = hosttest.NewScriptedBroker(t, p.Deployment, newKey)
	b.Broker = b.broker.Address()
	b.show(p.Chain.Proofs())
	b.enrol()
	if posted, c := b.enrol(), b.held(); posted != 1 || b.starts != 1 || c.Chain.Ref() != p.Chain.Ref() ||
		fmt.Sprint(c.Enrolment.Host.Name, c.Enrolment.Host.Labels, c.Enrolment.TokenBody.Addresses) != "app-vm7map[tier:web] [127.0.0.7]" {
		t.Errorf("%d enrolments, %d starts, revision %d, %+v", posted, b.starts, c.Chain.Ref().Revision, c.Enrolment.Host)
	}
}

func TestHostileBrokersCannotGiveOldImageForgedPolicy(t *testing.T) {
	p := brokertest.NewWithPools(t, nil)
	forged := p.SignPolicyWith(p.NextPolicy(func(doc *policy.Document) { doc.Expires += 1000 }), p.BrokerSigner())
	other := brokertest.NewWithPools(t, nil)
	revise(other, func(*policy.Document) {})
	for _, shown := range [][]statement.Proof{append(p.Chain.Proofs(), forged), other.Chain.Proofs()} {
		b := boot(t, p)
		b.show(shown)
		b.enrol()
		c := b.held()
		if c.Chain.Ref() != p.Chain.Ref() {
			t.Fatalf("the host follows revision %d", c.Chain.Ref().Revision)
		}
		// They can keep it there only until that revision expires.
		g, err := broker.Prove(c.Chain, p.Dossier("alice", "web-deploy", "app-vm7", 3600, brokertest.Key(t)))
		b.must(err)
		b.must(g.LiveOn(c.Enrolment.Host, g.From))
		if err := g.LiveOn(c.Enrolment.Host, c.Chain.Current().Expires); broker.ReasonOf(err).Code != "policy-expired" {
			t.Errorf("after the revision's expiry: %v", err)
		}
	}
}

// dave is a steward in the image's revision, and kept his key when he left. Whatever answers at the broker's address shows
// a revision that he signed later.
func TestExpiredImageRejectsPolicySignedByFormerSteward(t *testing.T) {
	p := brokertest.NewWithPools(t, nil)
	impostor, _ := brokertest.PrivateKey(t)
	for _, brokerKey := range []ed25519.PrivateKey{impostor, p.BrokerKey} {
		b := boot(t, p)
		theirs := p.SignPolicy(p.NextPolicy(func(doc *policy.Document) {
			b1 := doc.Brokers["b1"]
			b1.Identity, _ = statement.KeyOfPublic(brokerKey.Public())
			doc.Brokers["b1"] = b1
			doc.Expires = doc.Expires.Add(30 * statement.Day)
		}), "dave")
		b.broker = hosttest.NewScriptedBroker(t, p.Deployment, brokerKey)
		b.Broker = b.broker.Address()
		b.show(append(p.Chain.Proofs(), theirs))
		b.clock.Stop()
		b.clock.Pass(b.ImageExpires().Sub(b.Clock.Now()).Std())
		b.wantError(false, "new machines cannot enrol with it")
		if b.starts != 0 || b.AgentDir.Has(storage.EnrolmentFile) {
			t.Error("the machine has a policy")
		}
	}
}

func TestEnrolledHostStillRenewsAfterItsImageExpires(t *testing.T) {
	p := brokertest.NewWithPools(t, nil)
	b := boot(t, p)
	b.enrol()
	revise(p, func(doc *policy.Document) { doc.Expires = doc.Expires.Add(30 * statement.Day) })
	b.show(p.Chain.Proofs())
	b.clock.Pass(b.ImageExpires().Sub(b.Clock.Now()).Std())
	b.must(b.Enrol(t.Context(), true))
}

func TestNewMachineWithReusedHostNameInheritsNoGrant(t *testing.T) {
	p := brokertest.NewWithPools(t, nil)
	instance := "1"
	first := boot(t, p)
	next := boot(t, p)
	first.inCloud(&instance)
	next.inCloud(&instance)
	first.enrol()
	before := first.held().Enrolment
	g, err := broker.Prove(p.Chain, p.Dossier("alice", "web-deploy", "web-1", 3600, brokertest.Key(t)))
	first.must(err)

	first.clock.Pass(renewAfter.Std() - time.Minute)
	early := first.enrol()
	first.clock.Pass(time.Minute)
	if due, after := first.enrol(), first.held().Enrolment; early != 1 || due != 2 || first.starts != 1 ||
		after.Token.Hash() == before.Token.Hash() || fmt.Sprint(after.Identity) != fmt.Sprint(before.Identity) {
		t.Fatalf("%d enrolments before the token is due, %d after, %d starts", early, due, first.starts)
	}
	first.must(g.LiveOn(first.held().Enrolment.Host, g.From))

	next.clock.Pass(time.Minute)
	next.enrol()
	if err := g.LiveOn(next.held().Enrolment.Host, g.From); err == nil || broker.ReasonOf(err).Code != "grant-before-host" {
		t.Errorf("on the next machine of that name: %v", err)
	}
}

func TestTokenMadeWithWrongClockDoesNotBackdateEnrolment(t *testing.T) {
	b := boot(t, brokertest.NewWithPools(t, nil))
	b.clock.Set(-24*time.Hour, 0)
	b.broker.Refuse(statement.KindEnrolment, http.StatusForbidden)
	b.wantError(false, "no")
	b.clock.Set(24*time.Hour, 0)
	b.broker.Refuse(statement.KindEnrolment, 0)
	now := b.Clock.Now()
	b.enrol()
	if b.held().Enrolment.Host.Admitted < now || b.starts != 2 {
		t.Errorf("admitted at %s, %d starts", b.held().Enrolment.Host.Admitted, b.starts)
	}
}

func TestAMachineEnforcesWhileItWaitsForBrokers(t *testing.T) {
	b := boot(t, brokertest.NewWithPools(t, nil))
	b.broker.Policies.Store(nil)
	b.broker.Refuse(statement.KindEnrolment, http.StatusServiceUnavailable)
	waits := 0
	b.Clock.After = func(time.Duration) <-chan time.Time {
		waits++
		if b.starts != 1 || waits > 2 {
			t.Fatalf("wait %d comes after %d starts", waits, b.starts)
		}
		if waits == 2 {
			b.show(b.pools.Chain.Proofs())
			b.broker.Refuse(statement.KindEnrolment, 0)
		}
		return time.After(0)
	}
	if posted := b.enrol(); posted != 1 {
		t.Errorf("%d enrolments", posted)
	}
}

func TestAFailedRenewalLeavesTheHostAsItIs(t *testing.T) {
	instance := "1"
	b := boot(t, brokertest.NewWithPools(t, nil))
	b.inCloud(&instance)
	b.enrol()
	token := b.held().Enrolment.Token.Hash()
	command := b.TokenCommand
	b.TokenCommand = "echo the provider is down >&2; exit 1"
	b.wantError(true, "the provider is down")
	b.TokenCommand = command
	b.broker.Refuse(statement.KindEnrolment, http.StatusForbidden)
	b.wantError(true, "no")
	if b.held().Enrolment.Token.Hash() != token {
		t.Fatal("the host has a token that brokers lack")
	}
	b.broker.Refuse(statement.KindEnrolment, 0)
	b.moveTo("127.0.0.8")
	b.enrol()
	if b.held().Enrolment.TokenBody.Addresses[0] != "127.0.0.8" {
		t.Error("the host did not enrol its new address")
	}
}

func TestARenamedHostRenewsUnderItsEnrolledName(t *testing.T) {
	for _, hostname := range []string{"vm8", "not a valid name"} {
		b := boot(t, brokertest.NewWithPools(t, nil))
		b.enrol()
		b.Hostname = hostname
		renamed := b.enrol()
		b.moveTo("127.0.0.8")
		if moved, token := b.enrol(), b.held().Enrolment.TokenBody; renamed != 1 || moved != 2 ||
			token.Name != "app-vm7" || token.Addresses[0] != "127.0.0.8" {
			t.Errorf("%d enrolments after the new name, %d after the new address: %s at %s", renamed, moved, token.Name, token.Addresses)
		}
	}
}

func TestRenewalFailureIsRememberedUntilRenewalSucceeds(t *testing.T) {
	instance := "1"
	b := boot(t, brokertest.NewWithPools(t, nil))
	b.inCloud(&instance)
	b.enrol()
	want := func(why, oldAddress string) {
		t.Helper()
		if got := LastFailure(b.RunDir); !strings.HasSuffix(got.Why, why) || (got.Why == "") != (why == "") || got.OldAddress != oldAddress {
			t.Errorf("got %+v, want %q and %q", got, why, oldAddress)
		}
	}
	command := b.TokenCommand
	b.TokenCommand = "echo a secret >&2; exit 1"
	b.wantError(true, "a secret")
	want("token_command failed", "")
	b.moveTo("127.0.0.8")
	b.wantError(false, "a secret")
	want("token_command failed", brokertest.PoolAddress)
	b.TokenCommand = command
	b.moveTo("198.51.100.1")
	b.wantError(false, "has no address in")
	want("the networks of pool web", brokertest.PoolAddress)
	b.moveTo("127.0.0.8")
	b.enrol()
	want("", "")
}

func TestACopyOfAnEnrolledMachineIsRefused(t *testing.T) {
	instance := "7"
	b := boot(t, brokertest.NewWithPools(t, nil))
	b.inCloud(&instance)
	b.enrol()
	instance = "8"
	b.wantError(true, "token names it web-8")
	b.ID = statement.HashOf([]byte("another"))
	b.wantError(false, imageHint)
	b.ID = hosttest.MachineID
	b.must(b.AgentDir.Put([]byte("{}"), storage.RemovalFile))
	b.wantError(true, "an operator removed host web-7")
	if posted := len(b.broker.Posted()); posted != 1 {
		t.Errorf("%d enrolments", posted)
	}
}

func TestHostWhosePoolIsDeletedKeepsLabelsAndGrantsNothing(t *testing.T) {
	p := brokertest.NewWithPools(t, nil)
	b := boot(t, p)
	b.enrol()
	revise(p, func(doc *policy.Document) { doc.Pools["app"].Labels["tier"] = "db" })
	b.must(b.AgentDir.PutPolicy(p.Chain))
	b.must(b.held().PolicyError)
	revise(p, func(doc *policy.Document) { delete(doc.Pools, "app") })
	b.must(b.AgentDir.PutPolicy(p.Chain))
	_, host, err := b.AgentDir.Policy()
	if stop := b.held().PolicyError; err != nil || host.Labels["tier"] != "db" || stop == nil {
		t.Errorf("labels %v, stopped by %v: %v", host.Labels, stop, err)
	}
}

// A new machine cannot measure the stewards' delay. An enrolled one leaves that to its agent, which a renewal that
// brokers can provoke must not bypass.
func TestOnlyANewMachineTrustsBrokersThatARevisionsDelayHasPassed(t *testing.T) {
	p := brokertest.NewWithPools(t, nil)
	revise(p, func(doc *policy.Document) {
		doc.V = policy.Version
		doc.Breakglass = p.Custodians(3600)
		doc.Stewards.Delay = 3600
	})
	enrolled := boot(t, p)
	fresh := boot(t, p)
	enrolled.enrol()
	waited := p.SignPolicy(p.NextPolicy(func(doc *policy.Document) { doc.Auditors = []statement.Person{"mallory"} }), "dave")
	enrolled.show(append(p.Chain.Proofs(), waited))
	fresh.show(append(p.Chain.Proofs(), waited))
	enrolled.must(enrolled.Enrol(t.Context(), true))
	fresh.enrol()
	if enrolled.held().Chain.Ref() != p.Chain.Ref() {
		t.Error("a renewal has skipped the delay")
	}
	if fresh.held().Chain.Ref().Hash != waited.Hash() {
		t.Error("a new machine has not caught up")
	}
}
