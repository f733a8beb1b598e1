//go:build root && slow

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/soak"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// TestGrantEndsAreStillLoggedWhenDisksAreFull has three real brokers on 64 MiB, which somebody else fills up.
func TestGrantEndsAreStillLoggedWhenDisksAreFull(t *testing.T) {
	t.Parallel()
	kinds := map[string]string{"ext4": `truncate -s 64M "$IMAGE"; mkfs.ext4 -q "$IMAGE"; mount -o loop "$IMAGE" "$AT"`}
	if soak.On {
		kinds["tmpfs"] = `mount -t tmpfs -o size=64m none "$AT"`
	}
	for kind, mount := range kinds {
		t.Run(kind, func(t *testing.T) {
			dir := brokertest.Partition(t, mount)
			r := newTestClusterIn(t, dir, os.Args[0])
			b := fullDiskCluster{testCluster: r}
			b.prepare()
			filler, filled := b.fillWhileStopped(dir)
			r.waitFor("what could lead to access is refused", func() bool { return b.refused(b.newRequest("erin")) })
			before := len(r.log(""))
			b.checkNothingOpens()
			b.endBatch(0)
			for _, name := range r.names { // with the disk as full as before
				r.kill(name)
			}
			for _, name := range r.names {
				r.start(name)
			}
			r.must(r.waitUntilAnswers(r.names[0]))
			b.endBatch(1)
			b.checkNothingOpens()
			r.waitFor("the lapse is recorded", func() bool {
				return slices.ContainsFunc(r.log(""), func(e event.Event) bool {
					return e.Head().Kind == "GrantLapsed" && e.Head().At >= filled
				})
			})
			after := r.log("")
			r.must(os.Remove(filler))
			r.waitFor("requests are taken again", func() bool { return !b.refused(b.newRequest("erin")) })
			b.checkOnlyEnds(after, before)
			for _, name := range r.names {
				r.must(r.waitUntilAnswers(name))
				if events := r.log(name); len(events) < len(after) {
					t.Errorf("%s holds %d events", name, len(events))
				}
			}
		})
	}
}

// fullDiskCluster is a cluster with grants and pending requests, which the test ends while the disk is full.
type fullDiskCluster struct {
	*testCluster
	granted   [2][]statement.Proof // two batches of erin's requests, each with an active grant
	pending   [2]statement.Proof   // a pending request of alice's, and one of bob's
	keptGrant statement.Proof      // erin's request for a grant that stays active
	expiring  statement.Proof      // erin's request for a grant that expires soon
}

const grantsPerBatch = 6

// prepare creates two batches, each of several grants and one pending request. It also creates a grant that stays
// active, and one that expires soon.
func (b *fullDiskCluster) prepare() {
	for lot := range 2 {
		for range grantsPerBatch {
			b.granted[lot] = append(b.granted[lot], b.file("erin", b.newRequest("erin")))
		}
		asker := []statement.Person{"alice", "bob"}[lot]
		b.pending[lot] = b.file(asker, b.deployment.SignRequest(asker, "root", "web1", 600, b.deployment.Keys[asker], nil))
	}
	b.keptGrant = b.file("erin", b.newRequest("erin"))
	b.expiring = b.file("erin", b.deployment.SignRequest("erin", "web-deploy", "web1", 20, b.deployment.Keys["erin"], nil))
}

// fillWhileStopped fills the disk while the brokers are paused. So the grant's expiry is logged after the disk is full,
// however long it takes to fill. It returns the filler file and the time at which the disk was full.
func (b *fullDiskCluster) fillWhileStopped(dir string) (filler string, at statement.Time) {
	for _, name := range b.names {
		b.signal(name, syscall.SIGSTOP)
		defer b.signal(name, syscall.SIGCONT)
	}
	return brokertest.Fill(b.t, dir), brokertest.Now()
}

func (b *fullDiskCluster) file(person statement.Person, p statement.Proof) statement.Proof {
	b.t.Helper()
	_, err := b.submit(b.as(person), p)
	b.must(err)
	return p
}

// refused submits p, and reports whether the brokers refuse it because the disk is almost full.
func (b *fullDiskCluster) refused(p statement.Proof) bool {
	b.t.Helper()
	var err error
	b.waitFor("an answer", func() bool {
		ctx, cancel := context.WithTimeout(b.t.Context(), 1500*time.Millisecond) // a real client would retry for longer
		defer cancel()
		_, err = b.as("alice").Submit(ctx, p)
		if err != nil && broker.KindOf(err) != broker.Unavailable {
			b.t.Fatalf("refused with %v", err)
		}
		return err == nil || strings.Contains(err.Error(), "the disk is almost full on b")
	})
	return err != nil
}

// checkNothingOpens checks that the brokers refuse a request, an approval and a certificate request.
func (b *fullDiskCluster) checkNothingOpens() {
	b.t.Helper()
	grant := broker.StemOf(b.keptGrant.Hash()).Grant()
	for what, p := range map[string]statement.Proof{
		"a request":   b.newRequest("erin"),
		"an approval": b.deployment.Approve("carol", b.pending[1], nil),
		"a certificate": b.deployment.Sign(statement.Certificate{Head: b.deployment.Head(statement.KindCertificate,
			"erin"), Grant: string(grant), Key: signtest.Public(brokertest.Key(b.t))}, "erin"),
	} {
		if !b.refused(p) {
			b.t.Errorf("%s is taken", what)
		}
	}
}

// endBatch ends one batch. It returns or revokes each grant, and denies or withdraws the pending request.
func (b *fullDiskCluster) endBatch(lot int) {
	b.t.Helper()
	for i, asked := range b.granted[lot] {
		if i%2 == 0 {
			b.file("erin", b.returnOf("erin", asked))
			continue
		}
		grant := broker.StemOf(asked.Hash()).Grant()
		b.file("dave", b.deployment.Sign(statement.End{Head: b.deployment.Head(statement.KindEnd, "dave"),
			Grant: string(grant), How: statement.Revoke, Reason: "full"}, "dave"))
	}
	if lot == 0 {
		b.file("bob", b.deployment.Approve("bob", b.pending[0], func(d *statement.Decision) {
			d.Verdict = statement.Deny
			d.Reason = "full"
		}))
		return
	}
	request := broker.StemOf(b.pending[1].Hash()).Request()
	b.file("bob", b.deployment.Sign(statement.End{Head: b.deployment.Head(statement.KindEnd, "bob"),
		Request: string(request), How: statement.Withdraw}, "bob"))
}

// checkOnlyEnds checks that the only events from index from onwards are those that end grants and requests. The one
// expiry may have an earlier index.
func (b *fullDiskCluster) checkOnlyEnds(events []event.Event, from int) {
	b.t.Helper()
	counts := map[broker.EventKind]int{}
	for i, event := range events {
		if kind := event.Head().Kind; i >= from || kind == "GrantLapsed" {
			counts[kind]++
		}
	}
	want := fmt.Sprint(map[broker.EventKind]int{"GrantReturned": grantsPerBatch, "GrantRevoked": grantsPerBatch,
		"DecisionFiled": 1, "RequestDenied": 1, "RequestWithdrawn": 1, "GrantLapsed": 1})
	if got := fmt.Sprint(counts); got != want {
		b.t.Errorf("on a full disk\n%s\nwere recorded, want\n%s", got, want)
	}
}

// TestClusterKeepsGrantingWithOneFullDiskOfThree fills the disk of the broker that leads: another one leads, and grants
// go on.
func TestClusterKeepsGrantingWithOneFullDiskOfThree(t *testing.T) {
	full := brokertest.Partition(t, `mount -t tmpfs -o size=64m none "$AT"`)
	dir := t.TempDir()
	if err := errors.Join(os.Mkdir(filepath.Join(full, "b1"), 0o700),
		os.Symlink(filepath.Join(full, "b1"), filepath.Join(dir, "b1"))); err != nil {
		t.Fatal(err)
	}
	r := newTestClusterIn(t, dir, os.Args[0])
	for leader := r.leader(); leader != "b1"; leader = r.leader() {
		r.stop(leader)
		r.start(leader)
		r.must(r.waitUntilAnswers(leader))
	}
	brokertest.Fill(t, full)
	r.waitFor("another broker leads", func() bool {
		_, err := r.submit(r.as("alice"), r.newRequest("alice"))
		return err == nil && r.leader() != "b1"
	})
	for range 20 {
		asked := r.newRequest("alice")
		_, err := r.submit(r.as("alice"), asked)
		r.must(err)
	}
	status, err := r.as("dave").Cluster(t.Context())
	r.must(err)
	for _, b := range status.Brokers {
		if b.DiskLow != (b.Name == "b1") {
			t.Errorf("%s: low %t", b.Name, b.DiskLow)
		}
	}
}
