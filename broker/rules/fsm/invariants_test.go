package fsm

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest/oracle"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// invariants must hold after every step of a random walk.
var invariants = map[string]func(w *randomWalk) error{
	"the oracle agrees on every request and every window":                   oracleAgrees,
	"one request has one window for ever":                                   oneWindowPerRequest,
	"nobody approves their own request":                                     noSelfApproval,
	"a denied, withdrawn or expired request never grants":                   endedRequestsStayEnded,
	"a grant opens only with a quorum of distinct current approvers":        quorumBeforeGrant,
	"a returned, revoked or lapsed grant stays so":                          endedGrantsStayEnded,
	"no window is longer than requester, approvers and role allow":          windowWithinLimits,
	"time never goes back":                                                  timeNeverGoesBack,
	"a repeated statement changes nothing":                                  repetitionChangesNothing,
	"hosts prove every live grant of the brokers":                           hostsAgree,
	"Decide changes nothing":                                                decideChangesNothing,
	"replaying the events gives the same digest":                            replayGivesSameDigest,
	"every certificate is for a live grant and a key that its holder named": certificatesForNamedKeys,
	"the oracle agrees on who is in the cluster":                            modelAgreesOnCluster,
}

// Every invariant must hold after every step, and the rules in force must have decided most steps.
func TestInvariantsHoldAfterEveryStepOfRandomHistories(t *testing.T) {
	var all, newest int
	rapid.Check(t, func(rt *rapid.T) {
		w := newRandomWalk(rt)
		if err := w.run(w.allSteps(), invariants); err != nil {
			rt.Fatal(err)
		}
		all = all + w.steps[0]
		newest = newest + w.steps[1]
	})
	t.Logf("%d steps, %d of them under rules %d", all, newest, event.Rules)
	if 2*newest < all {
		t.Errorf("only %d of %d steps were decided under rules %d, which people have", newest, all, event.Rules)
	}
}

// Each planted fault must be found within twenty histories, fewer than a short run has.
func TestRandomHistoriesDetectInjectedBugs(t *testing.T) {
	lost := func(kinds ...broker.EventKind) func(*randomWalk) {
		return func(w *randomWalk) {
			w.dropEvent = func(e event.Event) bool { return slices.Contains(kinds, e.Head().Kind) }
		}
	}
	for fault, plant := range map[string]func(*randomWalk){
		"the end of a grant is lost": lost("GrantReturned", "GrantRevoked"),
		"a denial is lost":           lost("RequestDenied"),
		"one approval too few is enough": func(w *randomWalk) {
			for i := range w.model.policies {
				root := w.model.policies[i].Roles["root"]
				root.Parts = []oracle.Part{{Count: 3, From: []string{"approvers"}}}
				w.model.policies[i].Roles["root"] = root
			}
		},
	} {
		found := 0
		for found < 20 && rapid.Custom(func(rt *rapid.T) bool {
			w := newRandomWalk(rt)
			plant(w)
			return w.run(w.allSteps(), invariants) == nil
		}).Example(found) {
			found++
		}
		t.Logf("%s: found by history %d", fault, found)
		if found == 20 {
			t.Errorf("%s, and twenty histories do not find it", fault)
		}
	}
}

func oracleAgrees(w *randomWalk) error {
	for number, a := range w.model.requests {
		r, held := w.state.Request(broker.StemOf(w.proofs[number].Hash()).Request())
		if held == a.Dropped(int64(w.state.Now())) {
			return fmt.Errorf("request %d: held %v, the oracle says forgotten %v", number, held, !held)
		}
		if !held {
			continue
		}
		if string(r.State) != string(a.State) {
			return fmt.Errorf("%s is %s, the oracle says %s", r.ID, r.State, a.State)
		}
		if r.Grant == nil {
			continue
		}
		if open := a.Window(); int64(r.Grant.From) != open.From || int64(r.Grant.Until) != open.Until ||
			!slices.Equal(stringsOf(r.Grant.Hosts), slices.Sorted(maps.Keys(a.Windows))) {
			return fmt.Errorf("%s [%d, %d) on %v, the oracle says %v", r.ID, r.Grant.From, r.Grant.Until, r.Grant.Hosts,
				a.Windows)
		}
		if phase := string(r.Grant.Phase(r.ClosedAt)); a.GrantEnded != "" && string(a.GrantEnded) != phase {
			return fmt.Errorf("%s is %s, the oracle says %s", r.Grant.ID, phase, a.GrantEnded)
		}
	}
	if len(w.state.Requests()) > len(w.model.requests) {
		return fmt.Errorf("%d requests, the oracle has %d", len(w.state.Requests()), len(w.model.requests))
	}
	return nil
}

func oneWindowPerRequest(w *randomWalk) error {
	for _, r := range w.state.Grants() {
		first := w.granted[r.Grant.ID]
		if r.Grant.ID.Stem() != r.ID.Stem() || r.Grant.Request != first.Request ||
			broker.StemOf(first.Request) != r.ID.Stem() {
			return fmt.Errorf("%s has grant %s", r.ID, r.Grant.ID)
		}
		if r.Grant.Until > first.Until {
			return fmt.Errorf("%s: until %s became %s", r.ID, first.Until, r.Grant.Until)
		}
	}
	return nil
}

func noSelfApproval(w *randomWalk) error {
	for _, r := range w.state.Requests() {
		for _, p := range r.Dossier.Decisions {
			if bodyOf[statement.Decision](p).Person == r.Body.Person {
				return fmt.Errorf("%s was decided by its requester", r.ID)
			}
		}
	}
	return nil
}

func endedRequestsStayEnded(w *randomWalk) error {
	dead := map[broker.Stem]broker.EventKind{}
	for _, e := range w.events {
		switch e := e.(type) {
		case *event.RequestDenied:
			dead[e.Request.Stem()] = e.Kind
		case *event.RequestWithdrawn:
			dead[e.Request.Stem()] = e.Kind
		case *event.RequestExpired:
			dead[e.Request.Stem()] = e.Kind
		case *event.RequestApproved:
			if how, over := dead[e.Request.Stem()]; over {
				return fmt.Errorf("%s: %s, and then approved", e.Request, how)
			}
		case *event.GrantOpened:
			if how, over := dead[e.Grant.Stem]; over {
				return fmt.Errorf("%s: %s, and then opened", e.Grant.ID, how)
			}
		}
	}
	return nil
}

func quorumBeforeGrant(w *randomWalk) error {
	for _, e := range w.last.Events {
		opened, ok := e.(*event.GrantOpened)
		if !ok {
			continue
		}
		now := w.model.policies[len(w.model.policies)-1]
		role := now.Roles[string(opened.Grant.Role)]
		approvers := []string{}
		wanted := 0
		people := map[string]bool{}
		for _, part := range role.Parts {
			wanted += part.Count
			for _, name := range part.From {
				approvers = append(append(approvers, name), now.Groups[name]...)
			}
		}
		r, _ := w.state.FindGrant(string(opened.Grant.ID))
		for _, p := range r.Dossier.Decisions {
			d := bodyOf[statement.Decision](p)
			if d.Verdict == statement.Approve && d.Person != r.Body.Person &&
				slices.Contains(approvers, string(d.Person)) {
				people[string(d.Person)] = true
			}
		}
		if len(people) < wanted {
			return fmt.Errorf("%s opened with %v of %d", opened.Grant.ID, people, wanted)
		}
	}
	return nil
}

func endedGrantsStayEnded(w *randomWalk) error {
	over := map[broker.GrantID]broker.EventKind{}
	for _, e := range w.events {
		var id broker.GrantID
		switch e := e.(type) {
		case *event.GrantOpened:
			id = e.Grant.ID
		case *event.CertificateIssued:
			id = e.Grant
		case *event.GrantReturned:
			id = e.Grant
		case *event.GrantRevoked:
			id = e.Grant
		case *event.GrantLapsed:
			id = e.Grant
		default:
			continue
		}
		if how, ended := over[id]; ended {
			return fmt.Errorf("%s: %s after %s", id, e.Head().Kind, how)
		}
		switch e.(type) {
		case *event.GrantReturned, *event.GrantRevoked, *event.GrantLapsed:
			over[id] = e.Head().Kind
		}
	}
	return endedGrantsProveNothing(w)
}

// endedGrantsProveNothing checks that no host accepts the grant proof of an ended grant.
func endedGrantsProveNothing(w *randomWalk) error {
	for _, r := range w.state.Grants() {
		if r.Grant.Ended == nil {
			continue
		}
		if _, err := broker.Prove(w.chain, r.Dossier); err == nil {
			return fmt.Errorf("%s is %s and still proves", r.Grant.ID, r.Grant.Phase(w.now))
		}
	}
	return nil
}

func windowWithinLimits(w *randomWalk) error {
	for _, r := range w.state.Grants() {
		least := min(r.Body.Duration,
			statement.Seconds(w.model.policies[r.Body.Policy.Revision-1].Roles[string(r.Body.Role)].Longest))
		for _, p := range r.Dossier.Decisions {
			if d := bodyOf[statement.Decision](p); d.Duration != 0 {
				least = min(least, d.Duration)
			}
		}
		if length := r.Grant.Until.Sub(r.Grant.From); length > least {
			return fmt.Errorf("%s lasts %d s, the least is %d s", r.Grant.ID, length, least)
		}
	}
	return nil
}

func timeNeverGoesBack(w *randomWalk) error {
	if w.state.Now() < w.timeBefore {
		return fmt.Errorf("from %s back to %s", w.timeBefore, w.state.Now())
	}
	return nil
}

func repetitionChangesNothing(w *randomWalk) error {
	if w.repeated && len(w.last.Events) != 0 {
		return fmt.Errorf("a repeated statement became %v", kinds(w.last.Events))
	}
	return nil
}

func hostsAgree(w *randomWalk) error {
	for _, r := range w.state.Grants() {
		if !r.live(w.state.Now()) {
			continue
		}
		g, err := broker.Prove(w.chain, r.Dossier)
		if err != nil {
			return fmt.Errorf("%s is live, but: %w", r.Grant.ID, err)
		}
		if g.Until < r.Grant.Until || !slices.Equal(g.Hosts, r.Grant.Hosts) || !slices.Equal(g.Keys, r.Grant.Keys) {
			return fmt.Errorf("%s: hosts would open until %s on %v, brokers say %s on %v", g.ID, g.Until, g.Hosts,
				r.Grant.Until, r.Grant.Hosts)
		}
	}
	return nil
}

func decideChangesNothing(w *randomWalk) error {
	w.skipDigests = false // from now on, the digest is compared before and after each Decide
	return nil
}

// replayGivesSameDigest applies the events since the last step, encoded and decoded, to a second state.
func replayGivesSameDigest(w *randomWalk) error {
	for ; w.replayedEvents < len(w.events); w.replayedEvents++ {
		leaf, err := event.Encode(w.events[w.replayedEvents])
		if err != nil {
			return err
		}
		again, err := event.Decode(leaf)
		if err != nil {
			return err
		}
		Evolve(w.replayed, again)
	}
	if refolded, live := w.replayed.Digest(), w.state.Digest(); refolded != live {
		return fmt.Errorf("replayed %s, live %s", refolded, live)
	}
	data, err := EncodeState(w.replayed)
	if err != nil {
		return err
	}
	_, err = DecodeState(data)
	return err
}

func certificatesForNamedKeys(w *randomWalk) error {
	for _, e := range w.last.Events {
		issued, ok := e.(*event.CertificateIssued)
		if !ok {
			continue
		}
		r, _ := w.state.FindGrant(string(issued.Grant))
		if !slices.Contains(r.Grant.Keys, issued.Key) || !r.live(issued.At) {
			return fmt.Errorf("%s: a certificate for %s", issued.Grant, issued.Key.Fingerprint())
		}
	}
	return nil
}

func TestTheOrderInWhichDecisionsArriveDoesNotChangeTheWindow(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		dep := resumeDeployment(rt)
		p := dep.signRequest("alice", "root", "db1", "db2")
		dep.accept(p)
		var yes []statement.Proof
		for _, person := range []statement.Person{"bob", "carol"} {
			yes = append(yes, dep.signEditedDecision(key(string(person)),
				dep.draftDecision(person, statement.Approve, p), func(d *statement.Decision) {
					d.Created = d.Created.Add(rapid.SampledFrom([]statement.Seconds{-30, 0, 10, 40}).Draw(rt,
						"created"))
					d.Duration = rapid.SampledFrom([]statement.Seconds{0, 300, 600}).Draw(rt, "narrowed to")
					d.Hosts = rapid.SampledFrom([][]statement.HostName{nil, {"db1"}, {"db1", "db2"}}).Draw(rt, "hosts")
				}))
		}
		data, err := EncodeState(dep.state)
		if err != nil {
			rt.Fatal(err)
		}
		other, err := DecodeState(data)
		if err != nil {
			rt.Fatal(err)
		}
		one := *dep
		for _, d := range yes {
			one.accept(d)
		}
		two := *dep
		two.state = other
		slices.Reverse(yes)
		for _, d := range yes {
			two.accept(d)
		}
		a := one.requestOf(p).Grant
		b := two.requestOf(p).Grant
		if a.From != b.From || a.Until != b.Until || !slices.Equal(a.Hosts, b.Hosts) {
			rt.Fatalf("[%s, %s) on %v or [%s, %s) on %v", a.From, a.Until, a.Hosts, b.From, b.Until, b.Hosts)
		}
	})
}
