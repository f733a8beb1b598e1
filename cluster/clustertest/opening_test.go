package clustertest

import (
	"context"
	"crypto/ed25519"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
)

// TestHostStreamContentDoesNotDependOnFollowersClock has a host open its stream at a follower whose clock is wrong.
func TestHostStreamContentDoesNotDependOnFollowersClock(t *testing.T) {
	WithCluster(t, 3, Setup{}, func(t *testing.T, c *Cluster) {
		d := c.Deployment
		key, identity := brokertest.PrivateKey(t)
		c.Decide(d.Enrolment("web1", "web", identity))
		names := map[broker.Stem]string{}
		grant := func(name string, person statement.Person, duration statement.Seconds) broker.GrantID {
			ask := d.SignRequest(person, "web-deploy", "web1", duration, d.Keys[person], nil)
			c.Decide(ask)
			names[broker.StemOf(ask.Hash())] = name
			return broker.StemOf(ask.Hash()).Grant()
		}
		grant("lapsed", "alice", 2)
		c.Pass(2*time.Second + 2*sweepEvery)
		grant("live", "alice", 600)
		c.Decide(d.Sign(statement.End{Head: d.Head(statement.KindEnd, operator),
			Grant: string(grant("revoked", "erin", 600)), How: statement.Revoke}, operator))
		follower := c.Followers()[0]
		for _, ahead := range []statement.Seconds{0, -3600, 3600} {
			c.SetClock(ahead, follower)
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			frames, err := c.watch(ctx, follower, key.Public().(ed25519.PublicKey), nil)
			if err != nil {
				t.Fatal(err)
			}
			ended := map[string]bool{}
			for frame := range frames {
				if frame.Dossier != nil {
					ended[names[frame.Dossier.Stem()]] = frame.Dossier.Ended != nil
				}
			}
			cancel()
			if diff := cmp.Diff(map[string]bool{"live": false, "revoked": true}, ended); diff != "" {
				t.Errorf("with a clock %d s ahead: %s", ahead, diff)
			}
		}
	})
}
