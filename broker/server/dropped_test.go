//go:build slow

package server

import (
	"context"
	"path/filepath"
	"sync"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/logtest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/server/history"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
	"pim-ssh/packaging/test/wait"
)

// historyOnly is what reads a broker's events when it sends no notifications: only its history.
type historyOnly struct {
	history.Runner
	retains bool // if false, it saves neither ends of sessions nor subjects, as in release 0.3.0
}

func (historyOnly) Needs(uint64) error { return nil }
func (historyOnly) Bytes() int64       { return 0 }

func (h historyOnly) Release(ctx context.Context, size uint64) error {
	if h.retains {
		return h.Runner.Release(ctx, size)
	}
	return h.CatchUp(ctx)
}

// dropAll fills up the last bundle, archives all events, and waits until the broker has dropped them.
func (s *testBroker) dropAll(retains bool) {
	s.t.Helper()
	for s.events()%statement.ArchiveStep != 0 {
		s.submitReport("web1", statement.Report{What: statement.SessionRefused})
	}
	from, err := s.node.ArchiveSnapshot()
	s.must(err)
	var leaves [][]byte
	s.await("the events are stored", func() bool {
		leaves, _, err = s.node.Events(from.Size(), statement.ArchiveStep)
		return err == nil && len(leaves) == statement.ArchiveStep
	})
	c := logtest.CarryoverAfter(s.t, from, leaves)
	s.await("the events are a second old", func() bool { return brokertest.Now() > c.Until() })
	s.mustSubmit(s.deployment.Archive(c, nil))

	ctx, stop := context.WithCancel(s.t.Context())
	var dropper sync.WaitGroup
	defer dropper.Wait()
	defer stop()
	runner := history.Runner{History: s.server.history, File: filepath.Join(s.t.TempDir(), "history")}
	dropper.Go(func() { s.node.DropArchived(ctx, historyOnly{runner, retains}) })
	s.await("the drop", func() bool { return s.node.First() == c.Size() })
}

func (s *testBroker) await(what string, holds func() bool) {
	s.t.Helper()
	wait.For(s.t, what, holds)
}

func TestUnreviewedSessionsAndSSOSubjectsAreRememberedAfterArchiving(t *testing.T) {
	t.Parallel()
	for name, retains := range map[string]bool{"dropped now": true, "dropped by an earlier release": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			corp := brokertest.NewProvider(t, "corp")
			s := newTestBroker(t, func(doc *policy.Document) {
				brokertest.WithArchive(doc)
				corp.AddTo(doc)
				role := doc.Roles["db-admin"]
				role.Eligible = append(role.Eligible, "corp:dba")
				role.Trusts = []statement.IssuerName{"corp"}
				doc.Roles["db-admin"] = role
			}, nil)
			ask := func(person statement.Person) statement.Proof {
				return s.deployment.SignRequest(person, "db-admin", "db1", 600, s.deployment.Keys[person], nil)
			}
			zoe := s.deployment.Join(corp, "zoe", "dba")
			yann := s.deployment.Join(corp, "yann")
			s.mustSubmit(ask(zoe)) // it stays open
			if _, err := s.clientOf("").Submit(t.Context(), ask(yann)); err == nil {
				t.Fatal("yann is eligible")
			}
			left := statement.Report{What: statement.HostLeft, Service: "sshd", Session: "e-1", Account: policy.BreakglassAccount}
			entered := left
			entered.What = statement.HostEntered
			entered.Items = []string{statement.ItemCustodian + "carol: " + signtest.Public(s.deployment.Keys["carol"]).Fingerprint()}
			s.submitReport("db1", entered)
			s.submitReport("db1", left)
			s.dropAll(retains)
			s.dropAll(retains)

			dave := s.clientOf("dave")
			entries, err := dave.Entries(t.Context())
			s.must(err)
			if len(entries) != 1 || (entries[0].Left != nil) != retains || entries[0].LeftArchived == retains {
				t.Fatalf("the sessions that wait for a review: %+v", entries)
			}
			s.mustSubmit(s.deployment.Sign(statement.Review{Head: s.deployment.Head(statement.KindReview, "dave"),
				Entry: entries[0].Report.Hash(), Reason: "fine"}, "dave"))
			for person, isKnown := range map[statement.Person]bool{zoe: true, yann: retains} {
				seen, err := dave.SubjectsOf(t.Context(), person)
				if err != nil || isKnown != (len(seen) == 1 && "id-"+string(person) == seen[0].Subject+"@corp") {
					t.Errorf("the subjects of %s: %v, %v", person, seen, err)
				}
			}
		})
	}
}
