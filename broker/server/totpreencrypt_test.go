package server

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"log/slog"
	"slices"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/auditlog/verifylog"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/rules/totp"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// alice has enrolled when the policy lists b2. Somebody with b2's key leads.
func TestTOTPSecretIsReencryptedForNewBroker(t *testing.T) {
	for sentence, c := range map[string]struct {
		asksB1, hasOldKey bool
		left              int
	}{
		"it asks b1, which opens the seed": {asksB1: true},
		"it has b1's former key":           {hasOldKey: true},
		"nobody opens the seed":            {left: 1},
	} {
		t.Run(sentence, func(t *testing.T) {
			j := newLimitedBroker(t, requireCode)
			seed := j.enrolCodes("alice")
			key, signer := brokertest.PrivateKey(t)
			public := func(of ssh.Signer) statement.Key {
				key, err := statement.KeyOf(of.PublicKey())
				j.must(err)
				return key
			}
			revision := j.deployment.SignPolicy(j.deployment.NextPolicy(func(doc *policy.Document) {
				doc.Brokers = map[statement.BrokerName]policy.Broker{"b1": doc.Brokers["b1"],
					"b2": {Address: "127.0.0.1:1", Identity: public(signer), CA: public(brokertest.Key(t)),
						Log: public(brokertest.Key(t))}}
			}), "dave")
			j.mustSubmit(revision)
			j.deployment.AdoptPolicy(revision)
			config := Config{Cluster: j.node, Seal: signtest.Unsealer(key), Member: soleMember{j.node}, Now: j.server.now,
				Random: rand.Reader, Log: slog.New(slog.DiscardHandler)}
			if c.asksB1 {
				config.Peers = j.peersWithKey(key)
			}
			if c.hasOldKey {
				config.FormerSeals = append(config.FormerSeals, signtest.Unsealer(j.deployment.BrokerKey))
			}
			if left, err := New(config).resealOnce(t.Context()); left != c.left {
				t.Fatalf("%d are left: %v", left, err)
			}
			who, err := j.clientOf("alice").Whoami(t.Context())
			j.must(err)
			if !slices.Equal(who.SeedUnreadableBy, []statement.BrokerName{"b2"}[:c.left]) {
				t.Errorf("alice is told %v", who.SeedUnreadableBy)
			}
			var sealed []byte
			j.must(j.node.ReadLinearizable(t.Context(), func(state *fsm.State) { sealed, _ = state.SealedSeed("alice") }))
			if opened, _ := totp.Unseal(sealed, config.Seal); c.left == 0 && !slices.Equal(opened.Recovery, seed.Recovery) {
				t.Error("b2 does not open alice's seed")
			}
			j.mustSubmit(j.requestWithCode("alice", j.code(seed)))
			j.wantVerifiedWithout(seed)
		})
	}
}

// wantVerifiedWithout checks that the audit log passes a replay, and that neither it nor the state has the seed in
// clear text.
func (j *limitedBroker) wantVerifiedWithout(seed totp.Seed) {
	j.t.Helper()
	leaves, _, err := j.node.Events(0, batch)
	j.must(err)
	log, _ := verifylog.NewReplayAfter(nil, brokertest.Now())
	for _, leaf := range leaves {
		_, err := log.Take(leaf)
		j.must(err)
	}
	j.must(j.node.ReadLinearizable(j.t.Context(), func(state *fsm.State) {
		sealed, _ := state.SealedSeed(seed.Person)
		for _, secret := range []string{base64.StdEncoding.EncodeToString(seed.Secret), seed.Recovery[0]} {
			if bytes.Contains(bytes.Join(append(leaves, sealed), nil), []byte(secret)) {
				j.t.Error("the audit log or the state has the seed in clear text")
			}
		}
	}))
}
