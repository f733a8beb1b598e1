package pool

import (
	"context"
	"encoding/pem"
	"errors"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/storage"
)

func TestMachineWithMisconfiguredImageDoesNotEnrol(t *testing.T) {
	p := brokertest.NewWithPools(t, nil)
	put := func(path string, data []byte, err error) {
		if err := errors.Join(err, os.WriteFile(path, data, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	for want, spoil := range map[string]func(*booted){
		"cannot read the signed policy file": func(b *booted) { b.Chain += ".none" },
		"line 1 is not a signed policy":      func(b *booted) { put(b.Chain, []byte("roles: {}\n"), nil) },
		"/chain: line 2: policy revision 2: ": func(b *booted) {
			forged := p.SignPolicyWith(p.NextPolicy(func(*policy.Document) {}), p.BrokerSigner())
			chain, err := client.FormatChainFile(append(p.Chain.Proofs(), forged))
			put(b.Chain, chain, err)
		},
		"set token_command":                       func(b *booted) { b.Name = "web" },
		"set key in host.yaml":                    func(b *booted) { b.Key = "" },
		"cannot read the pool's provisioning key": func(b *booted) { b.Key += ".none" },
		"expected a private key":                  func(b *booted) { b.Key = b.Chain },
		"SHA256:": func(b *booted) {
			other, _ := brokertest.PrivateKey(t)
			key, err := ssh.MarshalPrivateKey(other, "")
			put(b.Key, pem.EncodeToMemory(key), err)
		},
		"does not give a valid name": func(b *booted) { b.Hostname = "not a valid name" },
		"198.51.100.1":               func(b *booted) { b.Address = "198.51.100.1" },
		"the agent does not start": func(b *booted) {
			b.Start = func(context.Context) error { return errors.New("the agent does not start") }
		},
		"the token expired": func(b *booted) {
			b.Clock.Wall = func() time.Time { return b.clock.Wall().Add(-2 * time.Hour) }
			b.clock.Pass(2 * time.Hour)
		},
	} {
		b := boot(t, p)
		spoil(b)
		b.wantError(false, want)
		if b.starts > 0 || len(b.broker.Posted()) > 0 {
			t.Errorf("%s: the machine has enrolled", want)
		}
	}
}

func TestPoolHostEnrolsWithItsOnlyAddressAndMatchingHostname(t *testing.T) {
	b := boot(t, brokertest.NewWithPools(t, nil))
	b.Hostname = "app-7"
	b.Addresses = func() []netip.Addr { return []netip.Addr{netip.MustParseAddr("127.0.0.9")} }
	b.enrol()
	if token := b.held().Enrolment.TokenBody; token.Name != "app-7" || token.Addresses[0] != "127.0.0.9" {
		t.Errorf("enrolled as %s at %s", token.Name, token.Addresses)
	}
}

func TestMachineEnrolsEvenIfItsImageWasBuiltBeforeItsPoolExisted(t *testing.T) {
	p := brokertest.NewWithPools(t, func(doc *policy.Document) { doc.Pools = nil })
	b := boot(t, p)
	revise(p, p.AddTo)
	b.show(p.Chain.Proofs())
	reconnect := b.broker.Disconnect()
	refuse := b.Clock.After
	b.Clock.After = func(time.Duration) <-chan time.Time {
		reconnect()
		b.Clock.After = refuse
		return time.After(0)
	}
	b.enrol()
}

func TestEnrolFailsWhenCancelledWhileWaitingForBrokers(t *testing.T) {
	b := boot(t, brokertest.NewWithPools(t, nil))
	b.broker.Disconnect()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	b.Clock.After = func(time.Duration) <-chan time.Time { cancel(); return nil }
	if b.Enrol(ctx, false) == nil {
		t.Error("no error")
	}
}

// Only a broker that has proved its key may say that the stewards' delay is over.
func TestOldImageAcceptsDelayedRevisionsOnlyFromAVerifiedBroker(t *testing.T) {
	p := brokertest.NewWithPools(t, nil)
	b := boot(t, p)
	newKey, _ := brokertest.PrivateKey(t)
	revise(p, func(doc *policy.Document) {
		b1 := doc.Brokers["b1"]
		b1.Identity, _ = statement.KeyOfPublic(newKey.Public())
		doc.Brokers["b1"] = b1
		doc.V = policy.Version
		doc.Breakglass = p.Custodians(3600)
		doc.Stewards.Delay = 3600
	})
	next := p.NextPolicy(func(doc *policy.Document) { doc.Auditors = []statement.Person{"mallory"} })
	delayed := p.SignPolicy(next, "dave")
	b.broker = hosttest.NewScriptedBroker(t, p.Deployment, newKey)
	b.Broker = b.broker.Address()
	b.show(append(p.Chain.Proofs(), delayed))
	b.enrol()
	if b.held().Chain.Ref().Hash != delayed.Hash() {
		t.Errorf("the machine has stopped at revision %d", b.held().Chain.Ref().Revision)
	}
}

func TestRenewalFailsInAnotherPoolOrWithDamagedState(t *testing.T) {
	for want, spoil := range map[string]func(*booted){
		"which is not in pool web": func(b *booted) { b.Name = "web" },
		storage.EnrolmentFile:      func(b *booted) { b.must(b.AgentDir.Put([]byte("{"), storage.EnrolmentFile)) },
		storage.EnrolmentFile + ": ": func(b *booted) { // while the renewal runs
			b.HostKeys = func(ctx context.Context) ([]statement.Key, error) {
				b.must(b.AgentDir.Put([]byte("{"), storage.EnrolmentFile))
				return hosttest.ReadHostKeys(ctx)
			}
		},
		storage.PolicyName(2): func(b *booted) {
			b.must(b.AgentDir.Put([]byte("{"), storage.PolicyDir, storage.PolicyName(2)))
		},
	} {
		b := boot(t, brokertest.NewWithPools(t, nil))
		b.enrol()
		spoil(b)
		b.wantError(true, want)
	}
}

// A broker that hides the revisions could otherwise have a host renew under a policy that has been replaced.
func TestRenewalFailsIfBrokerWithholdsPolicyRevisions(t *testing.T) {
	b := boot(t, brokertest.NewWithPools(t, nil))
	b.enrol()
	b.broker.Policies.Store(nil)
	if err := b.Enrol(t.Context(), true); err == nil || len(b.broker.Posted()) != 1 {
		t.Errorf("%d enrolments: %v", len(b.broker.Posted()), err)
	}
	b.Uplink.Socket += ".none"
	b.wantError(true, "cannot connect")
}

func TestTokenSignedWithThePoolsKeyIsRenewedOnlyIfBrokersWouldRejectIt(t *testing.T) {
	p := brokertest.NewWithPools(t, nil)
	b := boot(t, p)
	b.enrol()
	b.clock.Pass(2 * renewAfter.Std())
	old := b.enrol()
	b.must(b.AgentDir.PutTime(storage.UnknownHostFile, b.Clock.Now()))
	if unknown := b.enrol(); old != 1 || unknown != 2 {
		t.Errorf("%d enrolments with an old token, %d once brokers have forgotten the host", old, unknown)
	}
	b.AgentDir.Discard(storage.UnknownHostFile)

	revise(p, func(doc *policy.Document) {
		p.PoolKey, _ = brokertest.PrivateKey(t)
		p.AddTo(doc)
	})
	b.show(p.Chain.Proofs())
	b.must(b.AgentDir.PutPolicy(p.Chain))
	if err := b.Enrol(t.Context(), false); err == nil || !strings.Contains(err.Error(), "SHA256:") {
		t.Errorf("with a key that the policy no longer lists: %v", err)
	}
}

func TestRenewalIsRepeatedOnceAfterBrokerRestore(t *testing.T) {
	p := brokertest.NewWithPools(t, nil)
	b := boot(t, p)
	b.clock.Stop()
	restoreInAMinute := func() {
		proof := hosttest.SignRestore(p.Deployment, func(r *statement.Restore) { r.Created = b.Clock.Now() + 60 })
		b.must(b.AgentDir.PutJSON(proof, storage.EpochFile))
	}
	b.enrol()
	restoreInAMinute()
	b.clock.Pass(2 * time.Minute)
	if got := b.enrol(); got != 1 {
		t.Fatalf("%d enrolments of a host that still has its first token", got)
	}
	b.must(b.Enrol(t.Context(), true))
	restoreInAMinute()
	for minute, want := range []int{2, 2, 3, 3} {
		if got := b.enrol(); got != want {
			t.Errorf("%d enrolments after %d minutes, want %d", got, minute, want)
		}
		b.clock.Pass(time.Minute)
	}
}

func TestCloudHostRenewsItsTokenAfterTwelveHoursOrIfTheClockGoesBack(t *testing.T) {
	instance := "1"
	b := boot(t, brokertest.NewWithPools(t, nil))
	b.inCloud(&instance)
	b.clock.Stop()
	b.enrol()
	for _, step := range []struct {
		after statement.Seconds
		want  int
	}{{0, 1}, {renewAfter - 1, 1}, {1, 2}, {-1, 3}} {
		b.clock.Set(step.after.Std(), 0)
		if got := b.enrol(); got != step.want {
			t.Fatalf("after %d more seconds: %d enrolments, want %d", step.after, got, step.want)
		}
	}
}
