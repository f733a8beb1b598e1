package fsm

import (
	"fmt"
	"slices"
	"sync"
	"testing"

	"pgregory.net/rapid"

	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// modelCluster models the cluster's membership with plain strings. An identity is a broker's name, or "name/disk".
type modelCluster struct {
	rules   int
	listed  []string
	members map[string]bool   // by identity; true for a voter
	removed map[string]bool   // identities
	holders map[string]string // the broker of each disk that was ever added
}

func (c *modelCluster) member(name string) (identity string, votes, stands bool) {
	for identity, votes := range c.members {
		if identity == name || (len(identity) > len(name) && identity[:len(name)+1] == name+"/") {
			return identity, votes, true
		}
	}
	return "", false, false
}

// voters counts the listed brokers that vote, leaving out one identity.
func (c *modelCluster) voters(but string, listed []string) int {
	n := 0
	for _, name := range listed {
		if identity, votes, stands := c.member(name); stands && votes && identity != but {
			n++
		}
	}
	return n
}

func (c *modelCluster) add(name, disk string, votes bool) (taken, changed bool) {
	identity, voted, stands := c.member(name)
	holder, used := c.holders[disk]
	switch {
	case !slices.Contains(c.listed, name), c.removed[name+"/"+disk], used && holder != name, stands && identity != name+
		"/"+disk, voted && !votes:
		return false, false
	case stands && voted == votes:
		return true, false
	}
	c.members[name+"/"+disk] = votes
	c.holders[disk] = name
	return true, true
}

func (c *modelCluster) remove(identity, name string) bool {
	now, _, stands := c.member(name)
	if !stands || now != identity || (c.members[identity] && c.voters(identity, c.listed) == 0) {
		return false
	}
	delete(c.members, identity)
	c.removed[identity] = true
	return true
}

// list adopts a policy that lists these brokers, and permanently removes all others. It returns false if no voter would
// be left.
func (c *modelCluster) list(names []string) bool {
	if c.voters("", c.listed) > 0 && c.voters("", names) == 0 {
		return false
	}
	for _, name := range c.listed {
		if identity, _, stands := c.member(name); stands && !slices.Contains(names, name) {
			delete(c.members, identity)
			c.removed[identity] = true
		}
	}
	c.listed = names
	return true
}

// fourBrokerEvents returns the events of a new deployment whose policy lists four brokers.
var fourBrokerEvents = sync.OnceValue(func() []event.Event {
	return newFourBrokers(panicker{}).events
})

var walkDisks = []string{"x", "y", "z"}

// changeCluster is a random step that adds or removes a broker, or raises the rules version. Usually the operator dave
// signs it.
func (w *randomWalk) changeCluster(*rapid.T) {
	if !w.sometimes("cluster changes") {
		return
	}
	c := w.deployment.draftClusterChange("dave",
		pick(w, "action", statement.AddBroker, statement.AddBroker, statement.RemoveBroker, statement.SetRulesVersion))
	if w.rarely("operator") {
		c.Person = pick[statement.Person](w, "operator", "mallory", "bob")
	}
	signer, authentic := w.drawHead(&c.Head)
	name := pick(w, "broker", "b1", "b2", "b3", "b4", "b9")
	d := pick(w, "disk", walkDisks...)
	identity := name + "/" + d
	switch c.Action {
	case statement.AddBroker:
		c.Broker = statement.BrokerName(name)
		c.Disk = disk(d)
		c.Watching = pick(w, "watching", false, false, true)
	case statement.RemoveBroker:
		c.Broker = statement.BrokerName(name)
		c.Disk = disk(d)
		if now, _, stands := w.model.cluster.member(name); stands && !w.rarely("disk") {
			c.Disk = ""
			identity = now
			if now != name {
				c.Disk = disk(now[len(name)+1:])
			}
		}
	default:
		c.Rules = pick(w, "rules", event.Rules-1, event.Rules, event.Rules+1, event.Rules+2)
	}
	p := w.sign(c, key(signer))
	w.fileClusterChange(c, p, authentic, func() (bool, bool) {
		switch {
		case c.Person != "dave":
			return false, false
		case c.Action == statement.AddBroker:
			return w.model.cluster.add(name, d, !c.Watching)
		case c.Action == statement.RemoveBroker:
			taken := w.model.cluster.remove(identity, name)
			return taken, taken
		default:
			taken := c.Rules == w.model.cluster.rules+1 && c.Rules <= event.Rules
			if taken {
				w.model.cluster.rules = c.Rules
			}
			return taken, taken
		}
	})
}

// fileClusterChange files a cluster message and compares the result with the model's. A message that changes nothing
// must produce no event.
func (w *randomWalk) fileClusterChange(b statement.Cluster, p statement.Proof, authentic bool,
	take func() (taken, changed bool)) {
	raise := b.Action == statement.SetRulesVersion && b.Rules == w.model.cluster.rules+1 && b.Rules <= event.Rules &&
		b.Person == "dave"
	kind := ChangeCluster
	if b.Action == statement.SetRulesVersion {
		kind = RaiseRules
	}
	before := w.model.now
	at := w.now.Add(pick[statement.Seconds](w, "leader's clock", 0, 0, 0, -30, 5))
	want := false
	changed := false
	_, heard := w.model.accepts(w.number, int64(b.Created), int64(at), authentic)
	if heard {
		want, changed = take()
	}
	if (heard && want && !changed) || (heard && raise && !want) {
		w.model.now = before
		delete(w.model.decided, w.number)
	}
	w.sent = append(w.sent, sent{w.number, p})
	d, err := w.apply(Command{V: CommandVersion, At: at, Kind: kind, Proof: p}.WithRulesOf(w.state))
	if (err == nil) != want || (want && changed != (len(d.Events) == 1)) {
		w.disagree("the model says %v, the core %v and %v", want, err, kinds(d.Events))
	}
	w.noteGrants(d)
}

// changeListedBrokers has the steward sign a policy that lists other brokers.
func (w *randomWalk) changeListedBrokers(*rapid.T) {
	if !w.sometimes("brokers listed") {
		return
	}
	names := pick(w, "brokers", []string{"b1", "b2", "b3", "b4"}, []string{"b1", "b2", "b3"}, []string{"b2", "b3"},
		[]string{"b1", "b4"})
	var list []statement.BrokerName
	for _, name := range names {
		list = append(list, statement.BrokerName(name))
	}
	p := w.signRevision(listBrokers(w.t, list...))
	d, err := w.file(p)
	if taken := w.model.cluster.list(names); taken != (err == nil) {
		w.disagree("brokers %v: the model says %v, the core %v", names, taken, err)
	}
	if err == nil {
		w.model.adopt(w.model.policies[len(w.model.policies)-1], int64(w.now))
	}
	w.noteGrants(d)
}

// modelAgreesOnCluster compares members, votes and removed disks with the model.
func modelAgreesOnCluster(w *randomWalk) error {
	c := w.model.cluster
	if w.state.Rules() != c.rules {
		return fmt.Errorf("rules %d, the model says %d", w.state.Rules(), c.rules)
	}
	for _, name := range []string{"b1", "b2", "b3", "b4", "b9"} {
		for _, d := range append([]string{""}, walkDisks...) {
			identity := name
			id := statement.Disk("")
			if d != "" {
				identity = name + "/" + d
				id = disk(d)
			}
			votes, stands := c.members[identity]
			got := w.state.Membership(statement.BrokerName(name), id)
			switch {
			case c.removed[identity] != (got == Removed):
			case d != "" && stands != (got == Voter || got == Watching):
			case d != "" && votes != (got == Voter):
			case d == "" && stands && got != Listed && slices.Contains(c.listed, name):
			default:
				continue
			}
			return fmt.Errorf("%s is %s, the model has it %+v", identity, got, c)
		}
	}
	return nil
}

func TestClusterMembershipMatchesReferenceModelInRandomHistories(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		w := newRandomWalk(rt)
		w.clusterOnly = true
		steps := map[string]func(*rapid.T){"cluster": w.changeCluster, "cluster too": w.changeCluster,
			"cluster again": w.changeCluster, "list": w.changeListedBrokers, "repeat": w.fileAgain,
			"wait": w.advanceClock, "tick": w.fileTick}
		if err := w.run(steps,
			map[string]func(*randomWalk) error{"the model agrees on the cluster": modelAgreesOnCluster,
				"refolding the log gives the same digest": replayGivesSameDigest}); err != nil {
			rt.Fatal(err)
		}
	})
}
