//go:build root && slow

package agent

import (
	"context"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/follow"
	"pim-ssh/pam/groups"
	"pim-ssh/pam/hosttest/lyingbrokers"
	"pim-ssh/pam/module/wire"
	"pim-ssh/pam/sudoers"
	"pim-ssh/pam/system"
)

// Brokers that lie cannot make this host give more than the model allows. Package lyingbrokers has the checks.
func TestLyingBrokersCannotMakeHostGrantMoreThanModelAllows(t *testing.T) {
	lyingbrokers.Run(t, 900, newSteppedAgent)
}

// steppedAgent is an agent whose loop runs only when the simulation calls it.
type steppedAgent struct {
	*Agent
	claims map[broker.Stem]claimCheck
}

func newSteppedAgent(p lyingbrokers.Parts) (lyingbrokers.Agent, error) {
	a, err := New(context.Background(), Config{Ledger: p.Ledger, AgentDir: p.AgentDir, Observer: p.Reporter, Units: p.Units,
		Connection: follow.New(follow.Config{Ledger: p.Ledger, AgentDir: p.AgentDir, Reports: p.Reporter, Clock: p.Clock,
			Log: p.Log}),
		Tools: sudoers.Tools{Visudo: "no-visudo"}, // this program does not exist, so probing sudo changes nothing
		Names: groups.NameService{Getent: p.Getent}, Clock: p.Clock, Log: p.Log, RunDir: p.RunDir,
		BootID: p.BootID, Lookup: p.Lookup, Exempt: p.Exempt})
	if err != nil {
		return nil, err
	}
	a.writeRulesFile = lyingbrokers.WriteRules
	return &steppedAgent{Agent: a}, nil
}

func (a *steppedAgent) RunLoop() (pause time.Duration) {
	for rounds := 0; rounds == 0 || pause == 0 || len(a.wake) > 0; rounds++ {
		if rounds == 100 {
			panic("the agent's loop never rests")
		}
		a.claims = a.checkDueClaims(context.Background(), a.claims)
		pause = a.reconcile(context.Background())
	}
	return pause
}

func (a *steppedAgent) Ask(q wire.Question, p *system.Peer) lyingbrokers.Reply {
	// The simulation reuses processes. Hide the removed sudo rules, so that this process looks as if it had started
	// after all removals.
	removed := &a.removedRules
	byAccount := removed.byAccount
	before := removed.before
	removed.byAccount = nil
	removed.before = 0
	defer func() {
		removed.byAccount = byAccount
		removed.before = before
	}()
	return a.AskLate(q, p)
}

func (a *steppedAgent) AskLate(q wire.Question, p *system.Peer) lyingbrokers.Reply {
	withoutWaiting, cancel := context.WithCancel(context.Background())
	cancel()
	answer, r := a.answer(withoutWaiting, q, p)
	if r.afterAnswer != nil {
		r.afterAnswer()
		a.sessions.markDisconnected(r.started.N)
	}
	return lyingbrokers.Reply{Answer: answer, Grants: r.started.Grants,
		Begin: func(as statement.Account) { a.sessionBegan(r.started, &wire.Begun{User: string(as)}) }}
}

func (a *steppedAgent) Stop() {
	for stem := range a.sessions.prepared {
		a.sessions.dropPrepared(stem)
	}
}
