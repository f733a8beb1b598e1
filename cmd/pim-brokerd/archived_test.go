//go:build root && slow

package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/api/auditquery"
	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/logtest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/rules/alert"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
	"pim-ssh/cluster/storage"
)

// archiving is a cluster whose operator archives the audit log through the brokers' API, without running pim-ssh.
type archiving struct {
	*testCluster
	carryover *carryover.Snapshot
	reports   uint64
}

// report signs and submits a report as the host web1, which adds one event to the audit log.
func (r *archiving) report(report statement.Report) api.Answer {
	r.t.Helper()
	signer, err := ssh.NewSignerFromSigner(r.host)
	r.must(err)
	r.reports++
	report.Head = r.deployment.Head(statement.KindReport, "")
	report.Sequence = r.reports
	report.At = brokertest.Now()
	report.Host = "web1"
	report.Service = "pim-hostd"
	p, err := statement.Sign(report, signer)
	r.must(err)
	answer, err := r.submit(r.as("dave"), p)
	r.must(err)
	return answer
}

// checkpoint waits until a broker has signed a checkpoint of more than the given number of events, and returns it.
func (r *archiving) checkpoint(name statement.BrokerName, events uint64) (signed logtree.Signed) {
	r.t.Helper()
	auditLog := r.at(name, "frank").Record(r.t.Context())
	chain := r.deployment.Chain
	r.waitFor("a checkpoint", func() bool {
		text, _ := auditLog(logtree.PathCheckpoint)
		signed, _ = logtree.Open(text, chain.Deployment(), chain.Current().LogKeys())
		return signed.Size > events
	})
	return signed
}

// closePeriod adds events until the audit log has a full period to archive, and builds the next archive snapshot.
func (r *archiving) closePeriod() {
	r.t.Helper()
	end := r.carryover.Size() + statement.ArchiveStep
	client := r.as("dave")
	for n, index := 0, uint64(0); index < end; n++ {
		if index == 0 || index+10 > end {
			index = r.report(statement.Report{What: statement.SessionRefused, Account: "deploy", Why: "no grant"}).Index
			continue
		}
		person := []statement.Person{"alice", "erin"}[n%2]
		asked := r.newRequest(person)
		_, err := r.submit(client, asked)
		r.must(err)
		answer, err := r.submit(client, r.returnOf(person, asked))
		r.must(err)
		index = answer.Index
	}
	leader := r.leader()
	var leaves [][]byte
	_, err := tiles.ReadAfter(r.carryover.Edge(), r.at(leader, "frank").Record(r.t.Context()),
		r.checkpoint(leader, end).LogHead, func(_ uint64, leaf []byte) { leaves = append(leaves, leaf) })
	r.must(err)
	r.carryover = logtest.CarryoverAfter(r.t, r.carryover, leaves)
	r.waitFor("the period is a second old", func() bool { return brokertest.Now() > r.carryover.Until() })
}

// waitForView waits until holds is true for each of the named brokers in the cluster's status.
func (r *testCluster) waitForView(what string, holds func(api.BrokerView) bool, names ...statement.BrokerName) {
	r.t.Helper()
	client := r.as("dave")
	r.waitFor(what, func() bool {
		shown, err := client.Cluster(r.t.Context())
		return err == nil && !slices.ContainsFunc(shown.Brokers, func(b api.BrokerView) bool {
			return slices.Contains(names, b.Name) && !holds(b)
		})
	})
}

// waitForDrop waits until the named brokers have dropped the archived events and deleted the files that held them.
func (r *archiving) waitForDrop(names ...statement.BrokerName) {
	r.t.Helper()
	r.waitForView("the drop", func(b api.BrokerView) bool { return b.First == r.carryover.Size() && b.NotDropped == "" }, names...)
	last := tiles.BundlePath(r.carryover.Size()/logtree.Width-1, logtree.Width)
	for _, name := range names {
		r.waitFor("the bundles are removed", func() bool {
			left, _ := filepath.Glob(filepath.Join(r.brokers[name].dir, auditLogDir, last+"*"))
			return len(left) == 0
		})
	}
}

// before describes what happened before the first period was archived.
type before struct {
	seen    logtree.Signed // the last checkpoint that web1 saw before it went offline
	grant   broker.GrantID
	blocked statement.Key
}

func TestClusterKeepsWorkingAfterArchivedEventsAreDeleted(t *testing.T) {
	spare := signtest.Public(brokertest.Key(t))
	r := &archiving{testCluster: newTestClusterWithPolicy(t, func(doc *policy.Document) {
		brokertest.WithArchive(doc)
		doc.People["mallory"] = policy.PersonEntry{Keys: []statement.Key{spare}, Account: "mallory"}
		role := doc.Roles["db-admin"]
		role.Review = &policy.EligibilityReview{Every: 90 * statement.Day, Within: statement.Day, By: []policy.Name{"bob"}}
		doc.Roles["db-admin"] = role
	})}
	var down atomic.Bool
	feedAt, feed := r.startWebhook(filepath.Dir(r.brokers["b1"].config), &down)
	r.configure(fmt.Sprintf("feed:\n  - {name: siem, %s, format: ocsf}\n", feedAt))
	was := r.useEverything(spare)

	t.Log("a feed that is down holds the drop back; a statement about another record is refused")
	away := r.follower()
	r.stop(away)
	running := slices.DeleteFunc(slices.Clone(r.names), func(name statement.BrokerName) bool { return name == away })
	down.Store(true)
	r.closePeriod()
	_, err := r.submit(r.as("dave"), r.deployment.Archive(r.carryover, func(a *statement.Archive) { a.Root[0] ^= 1 }))
	if broker.KindOf(err) != broker.Conflict {
		t.Errorf("a wrong root: %v", err)
	}
	r.submitUntilTaken(r.deployment.Archive(r.carryover, nil))
	r.waitForView("the feed is named", func(b api.BrokerView) bool {
		return b.First == 0 && strings.Contains(b.NotDropped, `"siem"`)
	}, running...)
	down.Store(false)
	r.submitUntilTaken(r.deployment.Sign(statement.NotifyTest{Head: r.deployment.Head(statement.KindNotifyTest, "dave")}, "dave"))
	r.waitForDrop(running...)
	r.checkAnswers(was, running...)

	t.Log("a second drop, after a restart of all")
	for _, name := range running {
		r.kill(name)
		r.start(name)
	}
	r.closePeriod()
	r.submitUntilTaken(r.deployment.Archive(r.carryover, nil))
	r.waitForDrop(running...)

	t.Log("the broker that was away returns, and a new one watches")
	r.start(away)
	r.initBroker("b4")
	disk := r.join("b4")
	r.start("b4")
	r.add("b4", disk, true)
	r.waitForDrop(away, "b4")
	r.waitForLog("b4", "starting from another broker's archive snapshot")
	r.waitFor("the old tiles come by themselves", func() bool {
		_, err := os.Stat(filepath.Join(r.brokers["b4"].dir, auditLogDir, "tile/0/001"))
		return err == nil
	})
	r.checkAnswers(was, r.names...)

	t.Log("the leader loses its record and its history, and gets them back")
	leader := r.leader()
	r.kill(leader)
	r.must(errors.Join(os.RemoveAll(filepath.Join(r.brokers[leader].dir, auditLogDir)),
		os.Remove(filepath.Join(r.brokers[leader].dir, historyFile))))
	write(t, filepath.Join(r.brokers["b4"].dir, auditLogDir, "tile/0"), "000", "altered")
	r.start(leader)
	r.checkAnswers(was, leader, "b4")
	newest := r.report(statement.Report{What: statement.SessionRefused, Account: "deploy", Why: "no grant"}).Index
	r.waitFor("the feed has every event", func() bool {
		deliveries, err := r.as("dave").Deliveries(t.Context())
		return err == nil && deliveries["siem"].Events > newest && deliveries["siem"].Lost == 0 && len(feed()) > 0
	})
	said := r.joinedUser("dave").mustRun(0, "cluster", "status")
	if !strings.Contains(said, "b4: stores the audit log from event 512 onwards") {
		t.Errorf("cluster status says\n%s", said)
	}
}

// useEverything adds events that brokers still need after they are archived: a host's readiness report, an active
// grant, a blocked key and an access review.
func (r *archiving) useEverything(key statement.Key) before {
	was := before{seen: r.checkpoint("b1", 1), blocked: key}
	r.report(statement.Report{What: statement.HostReady, Mode: statement.Enforcing, Version: "0.3.0"})
	answer, err := r.submit(r.as("alice"), r.deployment.SignRequest("alice", "web-deploy", "web1", 3600, r.deployment.Keys["alice"], nil))
	r.must(err)
	was.grant = *answer.Grant
	r.submitUntilTaken(r.deployment.Sign(statement.Block{Head: r.deployment.Head(statement.KindBlock, "dave"), Of: "mallory",
		Keys: []statement.Key{key}, Why: "lost"}, "dave"))
	r.submitUntilTaken(r.deployment.Sign(statement.Attestation{Head: r.deployment.Head(statement.KindAttestation, "bob"),
		Role: "db-admin", People: []statement.Person{"alice"}, Keep: true, Reason: "on the team"}, "bob"))
	return was
}

// checkAnswers checks that the named brokers still answer queries about archived events, both from users and from a
// host that was offline the whole time.
func (r *archiving) checkAnswers(was before, names ...statement.BrokerName) {
	r.t.Helper()
	t := r.t
	ctx := r.t.Context()
	for _, name := range names {
		frank := r.at(name, "frank")
		head := r.checkpoint(name, r.carryover.Size()).LogHead
		r.waitFor("the alert about the block", func() bool {
			alerts, _ := auditquery.Alerts(ctx, frank, true)
			return slices.ContainsFunc(alerts, func(a alert.Alert) bool { return a.Rule == policy.KeyBlock })
		})
		if got, err := auditquery.Eligibilities(ctx, frank, "db-admin"); err != nil || len(got.Answers) != 1 {
			t.Errorf("%s: reviewers' answers: %+v, %v", name, got, err)
		}
		if got, err := frank.HostReports(ctx, "web1"); err != nil || got.Readiness == nil {
			t.Errorf("%s: standing: %+v, %v", name, got, err)
		}
		if got, err := r.at(name, "alice").Activity(ctx, was.grant, 0); err != nil || !got.Archived {
			t.Errorf("%s: activity: %+v, %v", name, got, err)
		}
		got, err := frank.Carryover(ctx)
		if err == nil {
			_, err = carryover.Open(got.Data, got.Statement, r.deployment.Chain)
		}
		if err != nil || !slices.Equal(got.Data, r.carryover.Bytes()) {
			t.Errorf("%s: the carryover: %v", name, err)
		}
		if _, err := frank.Record(ctx)("tile/entries/000"); !errors.Is(err, fs.ErrNotExist) || !strings.Contains(err.Error(), "archive") {
			t.Errorf("%s: an archived bundle: %v", name, err)
		}
		if events := r.log(name); events[0].Head().Index != r.carryover.Size() {
			t.Errorf("%s: the auditor's stream begins at %d", name, events[0].Head().Index)
		}
		r.checkHost(name, was, head)
	}
}

func (r *archiving) checkHost(name statement.BrokerName, was before, head statement.LogHead) {
	r.t.Helper()
	host, err := api.NewClient(api.Config{Policy: r.deployment.Chain.Current(), Address: r.brokers[name].address,
		Identity: r.host, Blocks: broker.BlocksDigest(nil), Newest: r.deployment.Chain.Deployment()})
	r.must(err)
	defer host.Close()
	if err := logtree.Extends(host.Record(r.t.Context()), was.seen.LogHead, head); err != nil {
		r.t.Errorf("%s does not prove the record's growth: %v", name, err)
	}
	stream, err := host.WatchAsHost(r.t.Context(), new(was.seen.Size-1), new(hoststate.Feed))
	r.must(err)
	defer stream.Close()
	policies := uint64(0)
	hasGrant := false
	for {
		frame, err := stream.Next()
		r.must(err)
		switch {
		case frame.Policy != nil:
			policies++
		case frame.Dossier != nil:
			hasGrant = hasGrant || broker.StemOf(frame.Dossier.Request.Hash()) == was.grant.Stem()
		case frame.Blocks != nil:
			if keys := frame.Blocks.Keys; len(keys) != 1 || keys[0].Key != was.blocked || !hasGrant ||
				policies != r.deployment.Chain.Ref().Revision-1 { // the host already has revision 1
				r.t.Errorf("%s sends %d policies, %d blocks, the grant: %t", name, policies, len(keys), hasGrant)
			}
			return
		}
	}
}

// newArchivingOnSmallDisk returns a cluster with one period that can be archived. Broker b1 has a small partition of
// its own.
func newArchivingOnSmallDisk(t *testing.T) (_ *archiving, partition string) {
	full := brokertest.Partition(t, `mount -t tmpfs -o size=128m none "$AT"`)
	dir := t.TempDir()
	if err := errors.Join(os.Mkdir(filepath.Join(full, "b1"), 0o700),
		os.Symlink(filepath.Join(full, "b1"), filepath.Join(dir, "b1"))); err != nil {
		t.Fatal(err)
	}
	r := &archiving{testCluster: newTestClusterWith(t, dir, os.Args[0], brokertest.WithArchive)}
	r.closePeriod()
	r.checkpoint("b1", r.carryover.Size())
	r.waitFor("space is set aside", func() bool {
		var at syscall.Stat_t
		return syscall.Stat(filepath.Join(full, "b1", storage.SpareFile), &at) == nil && at.Blocks > 0
	})
	return r, full
}

func TestBrokerWithFullDiskCanDeleteArchivedEvents(t *testing.T) {
	r, full := newArchivingOnSmallDisk(t)
	brokertest.Fill(t, full)
	r.waitForView("the disk is low", func(b api.BrokerView) bool { return b.DiskLow }, "b1")
	r.submitUntilTaken(r.deployment.Archive(r.carryover, nil))
	r.waitForDrop(r.names...)
}
