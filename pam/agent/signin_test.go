//go:build root

package agent

import (
	"encoding/base64"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/module/wire"
)

// ssoHost is an agent that is connected to a broker, in a deployment with SSO where hosts fetch the identity
// provider's keys.
type ssoHost struct {
	*serving
	t      *testing.T
	broker *hosttest.ScriptedBroker
	corp   *brokertest.Provider
	keys   *hosttest.KeyServer
}

func newSSOHost(t *testing.T) *ssoHost {
	h := &ssoHost{t: t, corp: brokertest.NewProvider(t, "corp")}
	h.keys = hosttest.NewKeyServer(t, h.corp)
	deployment := brokertest.New(t, func(doc *policy.Document) { h.keys.AddTo(doc, h.corp) })
	m := newMachine(t, deployment)
	m.Enforce()
	m.StartKeyFetcher()
	h.broker = hosttest.NewScriptedBroker(t, deployment, deployment.BrokerKey)
	h.broker.PipeTo.Store(new(h.keys.Address()))
	h.serving = m.serveWithBroker(h.broker)
	allowSocket(t, h.principals)
	h.broker.SendBeat(m.Machine, 1)
	return h
}

// approve sends the host an approved db-admin grant, and waits until the ledger has its proof.
func (h *ssoHost) approve(person statement.Person) broker.Dossier {
	d := h.m.Deployment.Dossier(person, "db-admin", "db1", 3000, h.m.Deployment.Keys[person], "bob")
	h.broker.SendFrame(watch.Frame{Dossier: &d})
	wait.For(h.t, "the dossier", func() bool { _, known := h.ledger.Lookup(d.Stem()); return known })
	return d
}

// logIn asks the agent for the principals of a grant's certificate, as sshd does.
func (h *ssoHost) logIn(person statement.Person, d broker.Dossier) wire.Answer {
	deployment := *h.m.Deployment
	source := deployment.Chain.Current().Issuers["corp"].KeySource()
	deployment.Chain = deployment.Chain.WithKeys([]policy.KeySet{{From: source, Keys: h.corp.Issuer().Keys}})
	cert := deployment.Certificate(d, deployment.Keys[person], nil)
	kind, blob, _ := strings.Cut(strings.TrimSpace(string(ssh.MarshalAuthorizedKey(cert))), " ")
	return hosttest.NewCaller(h.t, hosttest.HelperUID, hosttest.HelperUID).Ask(h.principals, &wire.Principals{Account: "postgres",
		KeyType: kind, Certificate: blob, CA: base64.StdEncoding.EncodeToString(cert.SignatureKey.Marshal())})
}

// waitFinding waits for a finding with the given ID that contains text. If text is "", it waits until there is no such
// finding. Between polls it advances the clock by step, and sends a heartbeat.
func (h *ssoHost) waitFinding(id finding.ID, text string, step time.Duration) (found finding.Finding) {
	h.t.Helper()
	wait.For(h.t, string(id)+" "+text, func() bool {
		all := h.OwnFindings()
		at := slices.IndexFunc(all, func(f finding.Finding) bool { return f.ID == id })
		if at >= 0 {
			found = all[at]
		}
		if (at < 0) == (text == "") && (at < 0 || strings.Contains(found.What, text)) {
			return true
		}
		h.m.Clock.Pass(step)
		h.broker.SendBeat(h.m.Machine, 1)
		return false
	})
	return found
}

func (h *ssoHost) waitOpen(d broker.Dossier) {
	h.t.Helper()
	wait.For(h.t, "the grant open", func() bool { open, _ := h.windows.state(d.Stem()); return open != nil })
}

func TestHostFetchesOIDCKeysOnceAndAgainAfterRotation(t *testing.T) {
	h := newSSOHost(t)
	zoe := h.m.Deployment.Join(h.corp, "zoe", "dba")
	before := h.approve(zoe)
	h.waitOpen(before)
	if got := h.logIn(zoe, before); !got.Allow {
		t.Fatalf("%+v\n%s", got, h.m.Log)
	}
	h.waitOpen(h.approve(zoe))
	if n := h.keys.Fetches.Load(); n != 1 {
		t.Errorf("%d fetches for two grants by one key", n)
	}

	rotated := brokertest.NewProvider(t, "corp")
	h.keys.List(rotated)
	h.waitOpen(h.approve(h.m.Deployment.Join(rotated, "yann", "dba")))
	if got := h.logIn(zoe, before); !got.Allow {
		t.Errorf("the grant from before the rotation: %+v", got)
	}
}

func TestLoginUnderNewSSOGrantWaitsForSlowOIDCKeyFetch(t *testing.T) {
	h := newSSOHost(t)
	zoe := h.m.Deployment.Join(h.corp, "zoe", "dba")
	h.keys.Answering.Lock()
	answer := sync.OnceFunc(h.keys.Answering.Unlock)
	defer answer()
	d := h.approve(zoe)
	wait.For(t, "the fetch", func() bool { return h.keys.Fetches.Load() > 0 })
	if got := h.logIn(zoe, d); got != (wire.Answer{Seconds: 1}) || strings.Contains(h.m.Log.String(), "certificate refused") {
		t.Errorf("a new grant: %+v\n%s", got, h.m.Log)
	}
	h.m.Clock.Pass(10 * time.Second)
	if got := h.logIn(zoe, d); got.Allow || got.Seconds != 0 || !strings.Contains(got.Text, "try again") {
		t.Errorf("10 s later: %+v", got)
	}
	answer()
	h.waitOpen(d)
	if got := h.logIn(zoe, d); !got.Allow {
		t.Errorf("with the keys: %+v", got)
	}
}

func TestIdentityProviderOutageDoesNotAffectUsersWithKeysInThePolicy(t *testing.T) {
	h := newSSOHost(t)
	h.broker.PipeTo.Store(nil)
	zoe := h.m.Deployment.Join(h.corp, "zoe", "dba")
	d := h.approve(zoe)
	if f := h.waitFinding(finding.ProviderUnreachable, "no route to the provider", 0); f.Fails != "" || f.Withholds != "" {
		t.Errorf("the finding refuses something: %+v", f)
	}
	isOfCorp := func(f hoststate.Finding) bool { return f.Issuer == "corp" }
	if state := h.monitor().State(); !slices.ContainsFunc(state.Findings, isOfCorp) || !state.Granting() {
		t.Errorf("brokers are told %+v", state)
	}
	if got := h.logIn(zoe, d); got.Allow || !strings.Contains(got.Text, "cannot fetch the signing keys of the identity provider corp: no route") {
		t.Errorf("%+v", got)
	}
	h.waitOpen(h.approve("alice"))

	h.broker.PipeTo.Store(new(h.broker.Address())) // the broker answers in the provider's place
	h.waitFinding(finding.ProviderUnreachable, "certificate", 5*time.Second)
	if _, err := h.ledger.Proved(d.Stem()); err == nil {
		t.Fatal("proved without the provider")
	}

	h.broker.PipeTo.Store(new(h.keys.Address()))
	h.waitFinding(finding.ProviderUnreachable, "", 5*time.Second)
	h.waitOpen(d)
	if log := h.m.Log.String(); strings.Contains(log, "DOES NOT PUBLISH") {
		t.Errorf("an outage raised the alarm:\n%s", log)
	}
}

func TestIDTokenSignedByUnpublishedKeyRaisesAlert(t *testing.T) {
	h := newSSOHost(t)
	began := h.m.Clock.Boot()
	mallory := h.m.Deployment.Join(brokertest.NewProvider(t, "corp"), "mallory", "dba")
	var d broker.Dossier
	for range 10 {
		d = h.approve(mallory)
	}
	h.waitFinding(finding.ProviderKeyUnlisted, "does not publish", 5*time.Second)
	if _, err := h.ledger.Proved(d.Stem()); err == nil {
		t.Error("it proves a grant")
	}
	if n, passed := h.keys.Fetches.Load(), h.m.Clock.Boot()-began; n > 3+int32(passed/time.Minute) {
		t.Errorf("%d fetches in %s", n, passed)
	}
}

func TestHostPrefetchesOIDCKeysIfRoleDependsOnSSO(t *testing.T) {
	h := newSSOHost(t)
	wait.For(t, "a copy", func() bool {
		h.m.Clock.Pass(10 * time.Second)
		h.broker.SendBeat(h.m.Machine, 1)
		return h.ledger.KeysAge("corp") < time.Hour
	})
}
