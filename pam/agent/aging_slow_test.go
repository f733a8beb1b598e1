//go:build root && slow

package agent

import (
	"context"
	"flag"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/soak"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/storage"
)

// setClockTo sets the wall clock, and leaves the boot clock alone.
func (h *agingHost) setClockTo(t statement.Time) { h.m.Clock.Set(t.Sub(h.clock.Now()).Std(), 0) }

// removeNewestTime deletes the file with the newest time that the host has seen, and restarts the agent. The manual
// recommends this after all clocks were ahead.
func (h *agingHost) removeNewestTime() {
	h.must(os.Remove(h.config.AgentDir.Path(storage.NewestTimeFile)))
	h.restart()
}

var simulatedDays = flag.Int("days", 3653, "how long TestAgentMemoryAndDiskUseStayBoundedOverTenYears runs with the tag soak")

// usage is the memory and disk space that a host uses at one moment.
type usage struct{ heap, files, bytes int64 }

func (h *agingHost) usage() (u usage) {
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	u.heap = int64(stats.HeapAlloc)
	h.must(filepath.WalkDir(h.m.Dir, func(path string, e fs.DirEntry, err error) error {
		// Skip policy revisions, which are all kept.
		if err != nil || e.IsDir() || filepath.Base(filepath.Dir(path)) == "policy" {
			return err
		}
		info, err := e.Info()
		if err == nil {
			u.files = u.files + 1
			u.bytes = u.bytes + info.Size()
		}
		return err
	}))
	return u
}

// sendWaiting sends the queued reports to a fake broker that accepts them all.
func (c *countedEnds) sendWaiting(ctx context.Context) {
	if c.waiting == 0 {
		return
	}
	c.Flush()
	ctx, stop := context.WithTimeout(ctx, time.Minute)
	defer stop()
	c.Send(ctx, func(context.Context, statement.Proof) error {
		c.waiting--
		if c.waiting == 0 {
			stop()
		}
		return nil
	})
}

// A job gets a grant of four minutes every five minutes, and stewards renew the policy every two months. Every dossier
// and every end goes through the host's stream, tables and files. To keep the run within minutes, only one grant an
// hour is signed (it lapses, the others are returned), only one a month is opened, the loop runs four times a day, and
// reports go through the state directory on one day a month.
func TestAgentMemoryAndDiskUseStayBoundedOverTenYears(t *testing.T) {
	days := *simulatedDays
	if !soak.On {
		days = 12
	}
	d := brokertest.New(t, func(doc *policy.Document) {
		job := doc.Roles["db-admin"]
		job.Approvals = policy.Approvals{None: true}
		job.PlainKey = true
		doc.Roles["db-admin"] = job
	})
	h := &agingHost{t: t, d: d, m: newMachine(t, d)}
	h.m.Clock.Stop()
	disk, _ := h.m.onOwnDisk()
	h.must(unix.Mount("", disk, "", unix.MS_REMOUNT, "size=16m"))
	h.m.runDir = ""
	h.m.Units.Sudoers = filepath.Join(disk, "run", sudoersDir)
	agent, err := h.m.newAgent(h.m.Clock.Clock(), slog.New(slog.DiscardHandler))
	h.must(err)
	defer agent.Close()
	ends := &countedEnds{Reporter: agent.reporter}
	h.testAgent = agent
	agent.observer = ends
	agent.receiver = agent.ledger.NewReceiver(ends, func(statement.Restore, uint64) {})
	ask := func() broker.Dossier {
		return broker.Dossier{Request: h.request("alice", func(r *statement.Request) {
			r.Duration = 240
			r.Expires = r.Created + 60
		})}
	}
	first := ask()
	began := h.clock.Now()
	h.show(first, true)
	var early usage
	var body statement.Request
	h.must(statement.DecodeStrict(first.Request.Payload, &body))
	asked := 1
	for today := range days {
		if today%60 == 59 {
			next := d.SignPolicy(d.Chain.Next(*d.Chain.Current(), h.clock.Now().Add(90*statement.Day)), "dave")
			d.AdoptPolicy(next)
			h.send(watch.Frame{Policy: &next})
		}
		for n := 1; n <= 288; n, asked = n+1, asked+1 {
			if n%12 == 1 {
				dossier := ask()
				h.send(watch.Frame{Dossier: &dossier})
				if n == 1 && today%30 == 0 {
					h.show(dossier, true)
				}
			} else {
				body.Created = h.clock.Now()
				body.Expires = h.clock.Now() + 60
				dossier := broker.Dossier{Request: brokertest.Unsigned(body)}
				h.send(watch.Frame{Dossier: &dossier})
				h.send(watch.Frame{Ended: &watch.EndedFrame{Request: dossier.Request.Hash(), How: broker.EndedByReturn}})
			}
			h.m.Clock.Pass(5 * time.Minute)
			if n%72 == 0 {
				h.beat()
				h.runRounds() // reports what lapsed in the round before
				ends.sendWaiting(t.Context())
				ends.passOn = today%30 == 0
			}
		}
		if today == min(days/2, 365) {
			early = h.usage()
		}
		if today%365 == 364 {
			t.Logf("year %d: %+v", today/365+1, h.usage())
		}
	}
	late := h.usage()
	t.Logf("%d grants in %d days: first %+v, at the end %+v", asked, days, early, late)
	// The cache of verified signatures swings by 4 MB over the years. Six bytes more for each grant would show.
	if late.files > early.files+2 || late.bytes > early.bytes+8<<10 || late.heap > early.heap+6<<20 {
		t.Error("the host grows")
	}
	if ends.all < asked || ends.waiting != 0 {
		t.Errorf("%d of %d ends were reported", ends.all-ends.waiting, asked)
	}
	h.revoke(h.show(ask(), true))
	h.show(ask(), true)
	h.setClockTo(began)
	h.removeNewestTime()
	h.show(first, false)
}
