package publish

import (
	"crypto/ed25519"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"
	"golang.org/x/mod/sumdb/note"

	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/logtest"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
)

func TestCheckpointsUseANewLogNameAfterARestore(t *testing.T) {
	d := brokertest.New(t, nil)
	log := logtest.NewLive(t, d)
	begun := &event.EpochBegun{Epoch: 2, Rules: event.Rules, Person: "dave", Proof: d.Chain.Proofs()[0]}
	event.Stamp(begun, log.State.Index(), brokertest.Now())
	leaf, err := event.Encode(begun)
	must(t, err)
	log.Leaves = append(log.Leaves, leaf)
	fsm.Evolve(log.State, begun)
	publisher := &Publisher{Dir: t.TempDir(), Key: d.LogKey, Events: log, Log: slog.New(slog.DiscardHandler)}

	origin := fmt.Sprintf("pim-ssh/%s/epoch-2", d.Chain.Deployment())
	key, err := note.NewEd25519VerifierKey(origin,
		d.LogKey.PublicKey().(ssh.CryptoPublicKey).CryptoPublicKey().(ed25519.PublicKey))
	must(t, err)
	verifier, err := note.NewVerifier(key)
	must(t, err)
	source := tiles.FromFS(os.DirFS(publisher.Dir + "/epoch-2"))
	for range 2 {
		log.AddRefusals(d, 1)
		must(t, publisher.Once())
		text, err := source(logtree.PathCheckpoint)
		must(t, err)
		opened, err := note.Open(text, note.VerifierList(verifier))
		must(t, err)
		if !strings.HasPrefix(opened.Text, fmt.Sprintf("%s\n%d\n", origin, len(log.Leaves))) {
			t.Errorf("of %d events:\n%s", len(log.Leaves), text)
		}
		must(t, tiles.CheckEnd(source, publisher.head))
	}
}
