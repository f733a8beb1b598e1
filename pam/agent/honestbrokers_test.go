//go:build root && slow

package agent

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/generate"
	"pim-ssh/broker/brokertest/seeded"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/module/wire"
	"pim-ssh/pam/system"
)

// In random histories with a real broker and a flaky network, a host that has caught up honours exactly the grants that
// are live. The stream passes through the real server, uplink, follower, ledger and agent.
func TestHostHonoursExactlyTheActiveGrantsDespiteAFlakyNetwork(t *testing.T) {
	outcomes := seeded.Run(t, 30, func(c *seeded.Case) error {
		var story []string
		if t.Run(fmt.Sprint(c.Seed), func(t *testing.T) { newHonestHistory(t, c, &story).play() }) {
			return nil
		}
		return fmt.Errorf("the history:\n%s", strings.Join(story, "\n"))
	})
	outcomes.Require(t, 10, "allowed", "refused: ended", "refused: not selected", "ended while not selected")
}

// honestHistory is one random sequence of steps against an honest broker, with the state that the test expects on the
// host db1.
type honestHistory struct {
	*seeded.Case
	t       *testing.T
	story   *[]string
	d       *brokertest.Deployment
	broker  *flakyBroker
	machine *machine
	agent   *testAgent
	stop    func()
	key     ssh.Signer

	tier   string // the value of db1's label tier
	reach  string // the tier that the role covers, or "any"
	grants []*honestGrant
}

type honestGrant struct {
	broker.Dossier
	certificate *ssh.Certificate
	tier        string // the tier that was requested; "" if the request names db1
	isEnded     bool
}

func newHonestHistory(t *testing.T, c *seeded.Case, story *[]string) *honestHistory {
	d := brokertest.New(t, func(doc *policy.Document) {
		role := doc.Roles["web-deploy"]
		role.Hosts = policy.Selector{Any: true}
		role.Accounts = []statement.Account{"postgres"}
		role.ByLabel = true
		doc.Roles = map[statement.RoleName]policy.Role{"fleet": role, "marker": role}
	})
	h := &honestHistory{Case: c, t: t, story: story, d: d, broker: startFlakyBroker(t, d), machine: newMachine(t, d),
		key: brokertest.Key(t), tier: "db", reach: "any"}
	h.machine.brokerAddress = h.broker.address
	h.startAgent()
	t.Cleanup(func() { h.stop() })
	wait.For(t, "the first contact", func() bool { return h.agent.Snapshot().Contact.Wall != 0 })
	return h
}

func (h *honestHistory) startAgent() {
	clocks := h.machine.Clock.Clock()
	// Speed up timers, so that the agent reconnects quickly.
	clocks.After = func(d time.Duration) <-chan time.Time { return time.After(d / 50) }
	a, err := h.machine.newAgent(clocks, slog.New(slog.DiscardHandler))
	if err != nil {
		h.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(h.t.Context())
	var running sync.WaitGroup
	running.Go(func() { a.follower.Run(ctx) })
	h.agent = a
	h.stop = func() {
		cancel()
		running.Wait()
		a.Close()
	}
}

func (h *honestHistory) trace(format string, args ...any) {
	*h.story = append(*h.story, "  "+fmt.Sprintf(format, args...))
}

func (h *honestHistory) play() {
	for range 40 {
		generate.Pick(h.Rand, h.request, h.request, h.end, h.end, h.relabel, h.relabel, h.changeReach, h.disturb, h.check)()
	}
	h.check()
}

func randomTier(r *rand.Rand) string { return generate.Pick(r, "db", "web") }

func (h *honestHistory) covers(tier string) bool { return h.reach == "any" || h.reach == tier }

func (h *honestHistory) isSelected(g *honestGrant) bool {
	return h.covers(h.tier) && (g.tier == "" || g.tier == h.tier)
}

func (h *honestHistory) request() {
	g := &honestGrant{tier: generate.Pick(h.Rand, "", "db", "db", "web", "web")}
	if !h.covers(cmp.Or(g.tier, h.tier)) {
		return
	}
	h.trace("grant %d is for tier %q", len(h.grants), g.tier)
	g.Request = h.d.SignRequest("alice", "fleet", "db1", 3600, h.key, func(r *statement.Request) {
		if g.tier != "" {
			r.Hosts = nil
			r.Labels = map[string]string{"tier": g.tier}
		}
	})
	h.broker.submit(g.Request)
	g.certificate = h.d.Certificate(g.Dossier, h.key, nil)
	h.grants = append(h.grants, g)
}

func (h *honestHistory) end() {
	g := generate.Pick(h.Rand, h.grants...)
	if g == nil || g.isEnded {
		return
	}
	how := generate.Pick(h.Rand, statement.Revoke, statement.Return)
	by := map[statement.How]statement.Person{statement.Revoke: "dave", statement.Return: "alice"}[how]
	h.trace("%s grant %d", how, slices.Index(h.grants, g))
	h.broker.submit(h.d.Sign(statement.End{Head: h.d.Head(statement.KindEnd, by), How: how, Grant: string(g.Stem().Grant())}, by))
	g.isEnded = true
	if !h.isSelected(g) {
		h.Count("ended while not selected")
	}
}

func (h *honestHistory) relabel() {
	h.revise(randomTier(h.Rand), h.reach)
}

func (h *honestHistory) changeReach() {
	h.revise(h.tier, generate.Pick(h.Rand, "any", "any", randomTier(h.Rand)))
}

func (h *honestHistory) revise(tier, reach string) {
	if generate.Chance(h.Rand, 70) { // combine most revisions with a fault, because that is where streams go wrong
		h.check()
		h.disturb()
	}
	h.tier = tier
	h.reach = reach
	h.trace("a revision gives db1 the tier %s, and the role the tier %s", h.tier, h.reach)
	proof := h.d.SignPolicy(h.d.NextPolicy(func(doc *policy.Document) {
		doc.HostLabels = []policy.HostLabels{{Hosts: []statement.HostName{"db1"}, Labels: map[string]string{"tier": h.tier}}}
		role := doc.Roles["fleet"]
		role.Hosts = policy.Selector{Any: true}
		if h.reach != "any" {
			role.Hosts = policy.Selector{Labels: map[string]string{"tier": h.reach}}
		}
		doc.Roles["fleet"] = role
		doc.V = doc.MinVersion()
	}), "dave")
	h.d.AdoptPolicy(proof)
	h.broker.submit(proof)
}

func (h *honestHistory) disturb() {
	switch h.Rand.IntN(20) {
	case 0:
		h.trace("the agent restarts")
		h.stop()
		h.startAgent()
	case 1:
		h.trace("the host misses too many events to resume its stream")
		h.broker.breakAfter(0)
		for range 22 {
			h.broker.submit(h.d.SignRequest(generate.Pick[statement.Person](h.Rand, "alice", "erin"), "marker", "db1", 60, h.key, func(r *statement.Request) {
				r.Hosts = nil
				r.Labels = map[string]string{"tier": "other"}
			}))
		}
	default:
		frames := generate.Pick[int64](h.Rand, 0, 0, 0, 1, 2, 3)
		h.trace("the network fails after %d more frames", frames)
		h.broker.breakAfter(frames)
	}
}

// check waits until the host has caught up, and then checks whether a login under each grant is allowed. To detect that
// the host has caught up, it submits a new grant: frames arrive in order, so that grant arrives last.
func (h *honestHistory) check() {
	h.trace("the host catches up")
	marker := broker.Dossier{Request: h.d.SignRequest("erin", "marker", "db1", 3600, h.key, nil)}
	h.broker.submit(marker.Request)
	wait.For(h.t, "the newest grant", func() bool {
		h.broker.healIfBroken()
		_, isKnown := h.agent.ledger.Lookup(marker.Stem())
		return isKnown
	})
	for h.agent.reconcile(h.t.Context()) == 0 {
	}
	for i, g := range h.grants {
		want := "allowed"
		if g.isEnded {
			want = "refused: ended"
		} else if !h.isSelected(g) {
			want = "refused: not selected"
		}
		h.Count(want)
		if answer := h.login(g); answer.Allow != (want == "allowed") {
			h.t.Errorf("grant %d should be %s, but the host answers %v %s", i, want, answer.Allow, answer.Text)
		}
	}
}

func (h *honestHistory) login(g *honestGrant) wire.Answer {
	withoutWaiting, cancel := context.WithCancel(h.t.Context())
	cancel()
	certificate := strings.Fields(string(ssh.MarshalAuthorizedKey(g.certificate)))
	ca := strings.Fields(string(ssh.MarshalAuthorizedKey(g.certificate.SignatureKey)))
	answer, _ := h.agent.answer(withoutWaiting,
		&wire.Principals{Account: "postgres", KeyType: certificate[0], Certificate: certificate[1], CA: ca[1]}, &system.Peer{})
	return answer
}
