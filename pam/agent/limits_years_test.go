package agent

import (
	"context"
	"flag"
	"io/fs"
	"log/slog"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/ledger"
	"pim-ssh/pam/spool"
)

var simulatedDays = flag.Int("days", 3653, "how long TestHostStaysFlatForTenYears runs; with -short, 12 days")

// usage is what a host holds at one moment.
type usage struct{ heap, files, bytes int64 }

func (h *agingHost) usage() (u usage) {
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	u.heap = int64(stats.HeapAlloc)
	h.must(filepath.WalkDir(h.m.Dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() || filepath.Base(filepath.Dir(path)) == "policy" { // the chain keeps every revision
			return err
		}
		info, err := e.Info()
		if err == nil {
			u.files, u.bytes = u.files+1, u.bytes+info.Size()
		}
		return err
	}))
	return u
}

// countedEnds counts the reports of ends, and passes them on only if a test wants that.
type countedEnds struct {
	ledger.Reports
	passOn       bool
	all, waiting int
}

func (c *countedEnds) Ended(grant broker.Stem, how spool.EndedHow, sessions, processes int) {
	if c.all++; c.passOn {
		c.waiting++
		c.Reports.Ended(grant, how, sessions, processes)
	}
}

// sendWaiting has a broker take the reports that were passed on.
func (c *countedEnds) sendWaiting(ctx context.Context) {
	if c.waiting == 0 {
		return
	}
	c.Flush()
	ctx, stop := context.WithTimeout(ctx, time.Minute)
	defer stop()
	c.Send(ctx, func(context.Context, statement.Proof) error {
		if c.waiting--; c.waiting == 0 {
			stop()
		}
		return nil
	})
}

// A job gets a grant of four minutes every five minutes, and stewards renew the policy every two months. Every dossier
// and every end goes through the host's stream, tables and files. To keep the run within minutes, only one grant an
// hour is signed (it lapses, the others are returned), only one a month is opened, the loop runs four times a day, and
// reports go through the spool on one day a month.
func TestHostStaysFlatForTenYears(t *testing.T) {
	days := *simulatedDays
	if testing.Short() {
		days = 12
	}
	d := brokertest.New(t, func(doc *policy.Document) {
		job := doc.Roles["db-admin"]
		job.Approvals, job.PlainKey = policy.Approvals{None: true}, true
		doc.Roles["db-admin"] = job
	})
	h := &agingHost{t: t, d: d, m: newMachine(t, d)}
	h.m.Clock.Stop()
	disk, _ := h.m.onOwnDisk()
	h.must(unix.Mount("", disk, "", unix.MS_REMOUNT, "size=16m"))
	config := h.m.config()
	config.Log = slog.New(slog.DiscardHandler)
	h.m.Units.Sudoers = filepath.Join(config.RunDir, sudoersDir)
	agent, err := New(t.Context(), config)
	h.must(err)
	defer agent.Close()
	ends := &countedEnds{Reports: agent.Reports}
	h.Agent, agent.Reports = agent, ends
	ask := func() broker.Dossier {
		return broker.Dossier{Request: h.request("alice", func(r *statement.Request) {
			r.Duration, r.Expires = 240, r.Created+60
		})}
	}
	first, began := ask(), h.Clock.Now()
	h.show(first, true)
	var early usage
	var body statement.Request
	h.must(statement.DecodeStrict(first.Request.Payload, &body))
	asked := 1
	for today := range days {
		if today%60 == 59 {
			next := d.SignPolicy(d.Chain.Next(*d.Chain.Current(), h.Clock.Now().Add(90*statement.Day)), "dave")
			d.AdoptPolicy(next)
			h.send(api.Frame{Policy: &next})
		}
		for n := 1; n <= 288; n, asked = n+1, asked+1 {
			if n%12 == 1 {
				dossier := ask()
				if h.send(api.Frame{Dossier: &dossier}); n == 1 && today%30 == 0 {
					h.show(dossier, true)
				}
			} else {
				body.Created, body.Expires = h.Clock.Now(), h.Clock.Now()+60
				dossier := broker.Dossier{Request: brokertest.Unsigned(body)}
				h.send(api.Frame{Dossier: &dossier})
				h.send(api.Frame{Ended: &api.EndedFrame{Request: dossier.Request.Hash(), How: broker.EndedByReturn}})
			}
			if h.m.Clock.Pass(5 * time.Minute); n%72 == 0 {
				h.beat()
				h.runLoop() // reports what lapsed in the round before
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
	h.removeFloor()
	h.show(first, false)
}
