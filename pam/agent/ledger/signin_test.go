//go:build root

package ledger

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/hosttest"
)

// ssoLedger is a ledger in a deployment with SSO, where hosts fetch the identity provider's keys.
type ssoLedger struct {
	*testLedger
	t    *testing.T
	corp *brokertest.Provider
	keys *hosttest.KeyServer
}

func newSSOLedger(t *testing.T) *ssoLedger {
	l := &ssoLedger{t: t, corp: brokertest.NewProvider(t, "corp")}
	l.keys = hosttest.NewKeyServer(t, l.corp)
	m := hosttest.NewMachine(t, brokertest.New(t, func(doc *policy.Document) { l.keys.AddTo(doc, l.corp) }))
	m.StartKeyFetcher()
	l.testLedger = openLedger(m)
	return l
}

func (l *ssoLedger) fetch() error {
	return l.FetchKeys(l.t.Context(), "corp", func(context.Context, statement.IssuerName) (*net.UnixConn, error) { return l.keys.Dial() })
}

func (l *ssoLedger) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

func (l *ssoLedger) send(frame watch.Frame) { l.must(l.NewStream(false, nil).Take(frame)) }

// approve gives the ledger an approved grant for zoe, who has just logged in at the given identity provider.
func (l *ssoLedger) approve(at *brokertest.Provider) broker.Stem {
	deployment := l.machine.Deployment
	d := hosttest.DBAdminGrant(deployment.Join(at, "zoe", "dba"), "db1")(deployment)
	l.send(watch.Frame{Dossier: &d})
	return d.Stem()
}

func (l *ssoLedger) revise(edit func(*policy.Issuer)) {
	deployment := l.machine.Deployment
	deployment.Chain = hosttest.NextRevision(deployment, func(doc *policy.Document) {
		issuer := doc.Issuers["corp"]
		edit(&issuer)
		doc.Issuers = map[statement.IssuerName]policy.Issuer{"corp": issuer}
	})
	proofs := deployment.Chain.Proofs()
	l.send(watch.Frame{Policy: &proofs[len(proofs)-1]})
}

func (l *ssoLedger) wantProved(stem broker.Stem, want bool) {
	l.t.Helper()
	if _, err := l.Proved(stem); (err == nil) != want {
		l.t.Errorf("want it proved: %v; got %v\n%s", want, err, l.machine.Log)
	}
}

func TestRetiredOIDCKeyStaysValidOnlyForGrantItAlreadyVerified(t *testing.T) {
	l := newSSOLedger(t)
	first := l.approve(l.corp)
	l.testLedger = l.reopen()
	l.wantProved(first, false)
	l.must(l.fetch())
	l.wantProved(first, true)

	l.keys.List(brokertest.NewProvider(t, "corp"))
	l.must(l.fetch())
	second := l.approve(l.corp)
	for sentence, change := range map[string]func(){
		"a reload":                    func() { l.must(l.Reload()) },
		"a restart":                   func() { l.testLedger = l.reopen() },
		"a reboot":                    func() { l.machine.BootID += "+"; l.testLedger = l.reopen() },
		"another address of the keys": func() { l.revise(func(i *policy.Issuer) { i.KeysURL += "2" }) },
	} {
		t.Log("after", sentence)
		change()
		l.wantProved(first, true)
		l.wantProved(second, false)
	}
	if g, _ := l.Lookup(second); g.Tombstone != nil || len(l.WaitingForKeys()) != 1 {
		t.Errorf("the dossier that lacks its key: %+v; waiting: %v", g, l.WaitingForKeys())
	}

	l.revise(func(i *policy.Issuer) {
		i.KeysURL = ""
		i.CA = ""
		i.Keys = brokertest.NewProvider(t, "corp").Issuer().Keys
	})
	l.wantProved(first, false) // stewards say now which keys count
}

func TestCachedOIDCKeysVerifyNewGrantsForOneDay(t *testing.T) {
	for sentence, c := range map[string]struct {
		then   func(*ssoLedger)
		proves bool
	}{
		"23 hours later": {func(l *ssoLedger) { l.machine.Clock.Pass(23 * time.Hour) }, true},
		"after a restart and a fetch that failed": {func(l *ssoLedger) {
			l.testLedger = l.reopen()
			l.keys.List(nil)
			if l.fetch() == nil {
				l.t.Error("the fetch succeeded")
			}
		}, true},
		"a day later by a wall clock that stood still": {func(l *ssoLedger) {
			l.machine.Clock.Set(0, KeysLife)
			l.testLedger = l.reopen()
		}, false},
		"exactly a day later": {func(l *ssoLedger) {
			l.machine.Clock.Stop()
			l.machine.Clock.Set(0, l.keyCopies["corp"].Boot.Std()+KeysLife-l.clock.Boot())
		}, false},
		"a day later in a machine that was paused": {func(l *ssoLedger) { l.machine.Clock.Set(KeysLife, 0) }, false},
		"after a reboot": {func(l *ssoLedger) { l.machine.BootID += "+"; l.testLedger = l.reopen() }, false},
		"from a damaged file": {func(l *ssoLedger) {
			l.must(os.WriteFile(filepath.Join(l.config.RunDir, keysFile), []byte("{"), 0o600))
			l.testLedger = l.reopen()
		}, false},
		"after the policy has moved the keys": {func(l *ssoLedger) { l.revise(func(i *policy.Issuer) { i.KeysURL += "2" }) }, false},
	} {
		t.Run(sentence, func(t *testing.T) {
			l := newSSOLedger(t)
			l.must(l.fetch())
			c.then(l)
			l.wantProved(l.approve(l.corp), c.proves)
		})
	}
}

func TestFutureDatedGrantDoesNotRetainFetchedOIDCKey(t *testing.T) {
	l := newSSOLedger(t)
	l.machine.Clock.Set(-time.Hour, 0)
	l.must(l.fetch())
	ahead := l.approve(l.corp)
	if _, err := l.Proved(ahead); broker.ReasonOf(err).Code != "grant-future" || len(l.WaitingForKeys()) != 1 {
		t.Errorf("%v; waiting: %v", err, l.WaitingForKeys())
	}
	l.keys.List(brokertest.NewProvider(t, "corp"))
	l.machine.Clock.Pass(time.Hour)
	l.must(l.fetch())
	l.wantProved(ahead, false)

	l.keys.List(l.corp) // then only this host's clock was wrong
	l.must(l.fetch())
	l.wantProved(ahead, true)
}

// A thief of a listed provider key signs a grant for later, and the stewards then replace the list by the provider's URL.
func TestThreat_FutureDatedGrantDoesNotRetainOIDCKeyFromOldPolicy(t *testing.T) {
	l := newSSOLedger(t)
	stolen := brokertest.NewProvider(t, "corp")
	fetched := l.Chain().Current().Issuers["corp"]
	l.revise(func(i *policy.Issuer) { *i = stolen.Issuer() })
	l.machine.Clock.Set(-time.Hour, 0)
	ahead := l.approve(stolen)
	l.wantProved(ahead, true)
	l.revise(func(i *policy.Issuer) { *i = fetched })
	l.machine.Clock.Pass(time.Hour)
	l.must(l.fetch())
	l.wantProved(ahead, false)
}

func TestGrantWaitingForOIDCKeysReportsFetchError(t *testing.T) {
	l := newSSOLedger(t)
	stem := l.approve(l.corp)
	down := errors.New("no route")
	open := func(context.Context, statement.IssuerName) (*net.UnixConn, error) { return nil, down }
	stopped, stop := context.WithCancel(t.Context())
	stop()
	if err := l.FetchKeys(stopped, "corp", open); !errors.Is(err, context.Canceled) {
		t.Errorf("an interrupted fetch: %v", err)
	}
	_ = l.FetchKeys(t.Context(), "corp", open)
	if _, err := l.Proved(stem); !errors.Is(err, down) {
		t.Errorf("the refusal is %v", err)
	}
}

func TestOIDCKeyFetchDoesNotReviveGrantThatRootDeleted(t *testing.T) {
	l := newSSOLedger(t)
	l.must(l.fetch())
	stem := l.approve(l.corp)
	l.agentDir.DropDossier(stem)
	l.must(errors.Join(l.Reload(), l.fetch()))
	l.wantProved(stem, false)
}
