package generate

import (
	"bytes"
	"fmt"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest/model"
	"pim-ssh/broker/brokertest/seeded"
)

func TestGeneratorProducesGrantableRequestsAndValidPolicyEdits(t *testing.T) {
	outcomes := seeded.Run(t, 20, func(c *seeded.Case) error {
		d := New(c.Rand)
		for _, way := range model.AllWays {
			if _, err := broker.Prove(d.Chain, d.Dossier(d.Honest(way, Moment(c.Rand)))); err == nil {
				c.Count(string(way))
			}
		}
		for range 3 {
			doc, _ := d.RandomDraft(3)
			d.Revise(doc)
		}
		return nil
	})
	for _, way := range model.AllWays {
		outcomes.Require(t, 70, string(way))
	}
}

func TestSameRandomSeedGeneratesSamePayloads(t *testing.T) {
	payloads := func(seed uint64) (all []byte) {
		d := New(seeded.NewRand(seed))
		doc, _ := d.RandomDraft(10)
		d.Revise(doc)
		for _, way := range model.AllWays {
			if p := d.Honest(way, Start); p != nil {
				d.Spoil(p)
				dossier := d.Dossier(p)
				for _, proof := range append(dossier.Decisions, dossier.Request) {
					all = append(all, proof.Payload...)
				}
			}
		}
		return all
	}
	seeded.Run(t, 5, func(c *seeded.Case) error {
		if one, other := payloads(c.Seed), payloads(c.Seed); !bytes.Equal(one, other) {
			return fmt.Errorf("two runs differ:\n%s\n%s", one, other)
		}
		return nil
	})
}
