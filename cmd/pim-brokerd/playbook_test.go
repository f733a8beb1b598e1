package main

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/fleet"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/statement"
)

// playbookFleet is three brokers with many users, and many connected hosts that all have the same grant.
type playbookFleet struct {
	*load
	hosts *fleet.Fleet
	size  int
	grant broker.GrantID
}

func newPlaybookFleet(t testing.TB, size int) *playbookFleet {
	r, enrolled := newFleetCluster(t, size)
	d := r.deployment
	revision := d.SignPolicy(d.NextPolicy(brokertest.WithLoadUsers), "dave")
	_, err := r.submit(r.as(""), revision)
	r.must(err)
	d.AdoptPolicy(revision)
	d.AddLoadKeys()
	p := &playbookFleet{load: &load{testCluster: r, granted: make(chan heldGrant, 1<<16)}, size: size,
		hosts: fleet.Start(t, fleet.Config{Chain: d.Chain.Proofs()}, enrolled)}
	p.hosts.Connect()
	p.grant, _ = r.openByLabel()
	p.hosts.AwaitOpen()
	return p
}

// activationsDuring activates about five grants a second until do returns, and at least one. It returns how long each took.
func (p *playbookFleet) activationsDuring(do func()) (timed round) {
	ctx, stop := context.WithCancel(p.t.Context())
	defer stop()
	client := p.at(p.leader(), "")
	start := time.Now()
	ended := make(chan error, 1)
	go func() {
		var err error
		for ; err == nil && (ctx.Err() == nil || len(timed.took) == 0); pause(ctx, 200*time.Millisecond) {
			begun := time.Now()
			err = p.activate(client)
			timed.took = append(timed.took, time.Since(begun))
		}
		ended <- err
	}()
	do()
	whole := time.Since(start)
	stop()
	p.must(<-ended)
	return round{slices.Sorted(slices.Values(timed.took)), whole}
}

// diskOf returns the disk space that a broker's directory uses, in bytes, both in total and for each of its entries.
// Hard links count once.
func (r *testCluster) diskOf(name statement.BrokerName) (all float64, byName map[string]float64) {
	seen := map[uint64]bool{}
	dir := r.brokers[name].dir
	byName = map[string]float64{}
	tops, err := os.ReadDir(dir)
	r.must(err)
	for _, top := range tops {
		_ = filepath.WalkDir(filepath.Join(dir, top.Name()), func(path string, _ fs.DirEntry, _ error) error {
			var stat syscall.Stat_t
			if syscall.Lstat(path, &stat) == nil && !seen[stat.Ino] { // the broker may have deleted the file
				seen[stat.Ino] = true
				all = all + float64(stat.Blocks*512)
				byName[top.Name()] += float64(stat.Blocks * 512)
			}
			return nil
		})
	}
	return all, byName
}

// awaitCheckpoints waits until every broker has signed a checkpoint that covers all events committed so far.
func (r *testCluster) awaitCheckpoints() {
	client := r.as("")
	last, err := r.submit(client, r.newRequest("erin"))
	r.must(err)
	for _, name := range r.names {
		source := r.at(name, "frank").Record(r.t.Context())
		r.waitFor("the checkpoint of "+string(name), func() bool {
			text, _ := source(logtree.PathCheckpoint)
			signed, err := logtree.Open(text, r.deployment.Chain.Deployment(), r.deployment.Chain.Current().LogKeys())
			return err == nil && signed.Size > last.Index
		})
	}
}

// play makes each host report the given number of sudo runs. It returns the measurements, keyed by benchmark unit.
func (p *playbookFleet) play(runs, perBatch int) map[string]float64 {
	p.hosts.Run(fleet.Playbook{Grant: p.grant, Runs: runs, PerBatch: perBatch})
	leader := p.leader()
	all := float64(runs * p.size)
	idle := p.activationsDuring(func() { pause(p.t.Context(), min(3*time.Second, time.Duration(all)*time.Millisecond)) })
	p.awaitCheckpoints()
	diskBefore, partsBefore := p.diskOf(leader)
	cpuBefore := p.cpu()
	var cost fleet.Cost
	p.toggleProfiles()
	busy := p.activationsDuring(func() {
		cost = p.hosts.SendRuns()
		p.awaitCheckpoints()
	})
	p.toggleProfiles()
	cpu := p.cpu() - cpuBefore
	disk, parts := p.diskOf(leader)
	for name, size := range parts {
		if grown := (size - partsBefore[name]) / all; grown >= 1 {
			p.t.Logf("%s: %.0f bytes a run", name, grown)
		}
	}
	_, most := memory(p.t, p.brokers[leader].cmd.Process.Pid)
	return map[string]float64{"on-record-s": busy.whole.Seconds(), "meanwhile-p50-ms": busy.ms(50),
		"meanwhile-p99-ms": busy.ms(99), "idle-p50-ms": idle.ms(50), "bytes-per-run": (disk - diskBefore) / all,
		"cpu-ms-per-run": cpu / all, "hosts-cpu-s": cost.CPU.Seconds(), "attempts": float64(cost.Attempts),
		"leader-MB": float64(most), "ed25519-ms": brokertest.SignAndVerifyMS()}
}

// BenchmarkRunsOfAFleet has three brokers, and simulated hosts in a process of their own, all on this machine.
func BenchmarkRunsOfAFleet(b *testing.B) {
	run := func(name string, hosts, runs, perBatch int) {
		b.Run(name, func(b *testing.B) {
			if n, err := strconv.Atoi(os.Getenv("PIM_HOSTS")); err == nil { // for a short profile
				hosts = n
			}
			for unit, value := range newPlaybookFleet(b, hosts).play(runs, perBatch) {
				b.ReportMetric(value, unit)
			}
		})
	}
	run("batches", 1000, 200, statement.MaxBatch)
	run("alone", 100, 100, 1)
}
