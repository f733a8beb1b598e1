//go:build root

package ledger

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/storage"
)

// Version 0.3.0 saved a listed provider key with a grant that was dated ahead.
func TestThreat_OIDCKeySavedWithAFutureDatedGrantIsDiscardedOnLoad(t *testing.T) {
	for name, load := range map[string]func(*ssoLedger){
		"a restart": func(l *ssoLedger) { l.testLedger = l.reopen() },
		"a reload":  func(l *ssoLedger) { l.must(l.Reload()) },
	} {
		t.Run(name, func(t *testing.T) {
			l := newSSOLedger(t)
			stolen := brokertest.NewProvider(t, "corp")
			fetched := l.Chain().Current().Issuers["corp"]
			l.revise(func(i *policy.Issuer) { *i = stolen.Issuer() })
			l.machine.Clock.Set(-time.Hour, 0)
			ahead := l.approve(stolen)
			d, _ := l.dossierOf(ahead)
			keys := storage.ProviderKeys{"corp": stolen.Issuer().Keys}
			l.dossiers[ahead].grant.kept = keys
			l.must(l.agentDir.PutDossier(d, keys))
			l.must(l.agentDir.PutTime(storage.NewestTimeFile, l.clock.Now()))
			l.revise(func(i *policy.Issuer) { *i = fetched })
			load(l)
			l.wantProved(ahead, false)
			l.machine.Clock.Pass(time.Hour)
			load(l)
			l.wantProved(ahead, false)
		})
	}
}

func TestThreat_OIDCKeySavedWithAnUnapprovedFutureGrantIsDiscardedOnLoad(t *testing.T) {
	l := newSSOLedger(t)
	l.machine.Clock.Set(-time.Hour, 0)
	ahead := l.approve(l.corp)
	d, _ := l.dossierOf(ahead)
	d.Decisions = nil
	l.must(l.agentDir.PutDossier(d, storage.ProviderKeys{"corp": l.corp.Issuer().Keys}))
	l.must(l.agentDir.PutTime(storage.NewestTimeFile, l.clock.Now()))
	l.testLedger = l.reopen()
	if g, _ := l.Lookup(ahead); g.Refused == nil || len(g.kept) > 0 {
		t.Errorf("it has the keys %v, and is refused with %v", g.kept, g.Refused)
	}
}

func TestSavedOIDCKeysAreKeptIfClockIsBehindAtBoot(t *testing.T) {
	l := newSSOLedger(t)
	l.must(l.fetch())
	stem := l.approve(l.corp)
	g, _ := l.Lookup(stem)
	l.must(l.agentDir.PutTime(storage.NewestTimeFile, g.Newest.Add(-broker.MaxAhead)))
	l.machine.Clock.Set(-time.Hour, 0)
	l.machine.BootID += "+"
	l.testLedger = l.reopen()
	l.wantProved(stem, true)
}

func TestThreat_TimeSinceLastBrokerContactUsesTheWallClockOnlyOncePerBoot(t *testing.T) {
	for name, load := range map[string]func(*agingHost){
		"a restart": (*agingHost).restart,
		"a reload without the file in /run": func(h *agingHost) {
			h.must(os.RemoveAll(filepath.Join(h.config.RunDir, contactFile)))
			h.must(h.Reload())
		},
	} {
		for _, clockShows := range []statement.Seconds{0, statement.Day} {
			h := newAgingHost(t)
			then := h.clock.Now()
			h.m.Clock.Pass(time.Minute)
			h.m.BootID += "+"
			h.restart()
			h.setClockTo(then.Add(clockShows))
			load(h)
			if age := h.clock.Boot() - h.Snapshot().Contact.Boot; age.Round(time.Minute) != time.Minute {
				t.Errorf("after %s with the clock %d s after the contact, its age is %s", name, clockShows, age)
			}
		}
	}
}
