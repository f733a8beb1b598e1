package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/fleet"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
)

var fleetLabels = map[string]string{"tier": "fleet"}

// newFleetCluster returns three brokers with size enrolled hosts, on which the role root can be requested by label.
func newFleetCluster(t testing.TB, size int) (*testCluster, []fleet.Host) {
	r := newTestClusterWithPolicy(t, func(doc *policy.Document) {
		root := doc.Roles["root"]
		root.ByLabel = true
		doc.Roles["root"] = root
	})
	hosts := make([]fleet.Host, size)
	errs := make([]error, 16)
	leader := r.leader()
	var all sync.WaitGroup
	for worker := range errs {
		client := r.at(leader, "")
		all.Go(func() {
			for i := worker; i < size && errs[worker] == nil; i += len(errs) {
				name := statement.HostName(fmt.Sprintf("w%05d", i))
				private, identity := brokertest.PrivateKey(t)
				hosts[i] = fleet.Host{Host: broker.Host{Name: name, Labels: fleetLabels, Admitted: brokertest.Now()},
					Identity: private}
				_, errs[worker] = r.submit(client, r.deployment.Enrolment(name, fleetLabels["tier"], identity))
			}
		})
	}
	all.Wait()
	r.must(cmp.Or(errs...))
	return r, hosts
}

// openByLabel grants root on all hosts. It returns the grant and the time at which the last approval was sent.
func (r *testCluster) openByLabel() (broker.GrantID, time.Time) {
	d := r.deployment
	client := r.as("")
	ask := d.SignRequest("alice", "root", "", 3600, brokertest.Key(r.t), func(q *statement.Request) {
		q.Hosts = nil
		q.Labels = fleetLabels
	})
	var start time.Time
	for _, proof := range []statement.Proof{ask, d.Approve("bob", ask, nil), d.Approve("carol", ask, nil)} {
		start = time.Now()
		_, err := r.submit(client, proof)
		r.must(err)
	}
	return broker.StemOf(ask.Hash()).Grant(), start
}

// revokeOn revokes a grant, and returns how long it takes until the last host has received the revocation.
func (r *testCluster) revokeOn(hosts *fleet.Fleet, id broker.GrantID) time.Duration {
	proof := r.deployment.Sign(statement.End{Head: r.deployment.Head(statement.KindEnd, "dave"), Grant: string(id),
		How: statement.Revoke}, "dave")
	start := time.Now()
	_, err := r.submit(r.as(""), proof)
	r.must(err)
	hosts.AwaitEnd()
	return time.Since(start)
}

// grantsDuring measures how long it takes to get a grant while do runs. Erin gets and returns about five grants a
// second on web1, each over a new connection, and at least one in all.
func (r *testCluster) grantsDuring(do func()) (grants round) {
	ctx, stop := context.WithCancel(r.t.Context())
	defer stop()
	client := r.as("")
	start := time.Now()
	ended := make(chan error, 1)
	go func() {
		var err error
		for err == nil && (ctx.Err() == nil || len(grants.took) == 0) {
			client.Close()
			asked := r.newRequest("erin")
			begun := time.Now()
			if _, err = r.submit(client, asked); err == nil {
				grants.took = append(grants.took, time.Since(begun))
				_, err = r.submit(client, r.returnOf("erin", asked))
			}
			pause(ctx, 200*time.Millisecond)
		}
		ended <- err
	}()
	do()
	grants.whole = time.Since(start)
	stop()
	r.must(<-ended)
	slices.Sort(grants.took)
	return grants
}

// timed runs pim-ssh and returns how long it took. The test fails unless it exits with 0 and its output contains says.
func (d *cliUser) timed(says string, words ...string) time.Duration {
	d.t.Helper()
	start := time.Now()
	if out, talk, code := d.run(words...); code != 0 || !strings.Contains(out+talk, says) {
		d.t.Errorf("pim-ssh %s ended with %d, and does not say %q:\n%.2000s\n%.2000s", words[0], code, says, out, talk)
	}
	return time.Since(start)
}

// grantByLabel opens and revokes grants on all hosts. It returns the measurements, keyed by benchmark unit.
func (r *testCluster) grantByLabel(enrolled []fleet.Host) map[string]float64 {
	dave := r.joinedUser("dave")
	hosts := fleet.Start(r.t, fleet.Config{Chain: r.deployment.Chain.Proofs()}, enrolled)
	defer hosts.Stop()
	before := r.elections()
	hosts.Connect()
	id, approved := r.openByLabel()
	hosts.AwaitOpen()
	opened := time.Since(approved)
	revoked := r.revokeOn(hosts, id)
	reporting := r.grantsDuring(func() { hosts.ReportEnd() })
	hosts.Stop() // the hosts would compete for CPU with the commands below
	view, err := untilAnswered(func() (api.GrantView, error) { return r.as("alice").Grant(r.t.Context(), string(id)) })
	if err != nil || len(view.EndedOn) != len(enrolled) {
		r.t.Fatalf("%d of %d hosts have reported the end: %v", len(view.EndedOn), len(enrolled), err)
	}
	idle := r.grantsDuring(func() { pause(r.t.Context(), min(reporting.whole, 3*time.Second)) })
	shown := dave.timed(fmt.Sprint(len(enrolled), " hosts now"), "show", string(id))
	verified := dave.timed("by every known host", "show", string(id), "--verify-hosts")
	id, _ = r.openByLabel()
	began := time.Now()
	dave.says(5, fmt.Sprintf("no confirmation yet from %d more hosts", len(enrolled)-20), "revoke", string(id))
	command := time.Since(began)
	return map[string]float64{"opened-ms": milliseconds(opened), "revoked-ms": milliseconds(revoked),
		"reported-s": reporting.whole.Seconds(), "meanwhile-p50-ms": reporting.ms(50), "meanwhile-p99-ms": reporting.ms(99),
		"idle-p50-ms": idle.ms(50), "show-s": shown.Seconds(), "show-verified-s": verified.Seconds(),
		"revoke-command-s": command.Seconds(), "elections": float64(r.elections() - before),
		"ed25519-ms": brokertest.SignAndVerifyMS()}
}

// cores returns how many processors each broker used on average while do ran.
func (r *testCluster) cores(do func()) map[statement.BrokerName]float64 {
	seconds := func(b *testBroker) float64 {
		var used unix.Timespec
		// The process's CPU clock, as clock_getcpuclockid(3) computes it.
		r.must(unix.ClockGettime(int32(^b.cmd.Process.Pid<<3|2), &used))
		return float64(used.Nano()) / 1e9
	}
	used := map[statement.BrokerName]float64{}
	start := time.Now()
	for name, b := range r.brokers {
		used[name] = seconds(b)
	}
	do()
	for name, b := range r.brokers {
		used[name] = (seconds(b) - used[name]) / time.Since(start).Seconds()
	}
	return used
}

// measureNonVotingBroker adds a non-voting broker and connects all hosts to it. It returns the measurements, keyed by
// benchmark unit.
func (r *testCluster) measureNonVotingBroker(enrolled []fleet.Host) map[string]float64 {
	r.initBroker("b4")
	disk := r.join("b4")
	r.start("b4")
	r.add("b4", disk, true)
	r.waitForMembership("b4", api.MembershipWatching)
	r.must(r.waitUntilAnswers("b4"))
	leader := r.leader()
	b4 := r.brokers["b4"]
	n := float64(len(enrolled))
	idleFor := func(d time.Duration) func() { return func() { pause(r.t.Context(), d) } }
	busyFor := func(d time.Duration) func() { return func() { r.grantsDuring(idleFor(d)) } }
	hosts := fleet.Start(r.t, fleet.Config{Chain: r.deployment.Chain.Proofs(), Address: b4.address}, enrolled)
	defer hosts.Stop()
	alone := r.cores(busyFor(10 * time.Second))
	before, _ := memory(r.t, b4.cmd.Process.Pid)
	start := time.Now()
	connecting := r.cores(func() { hosts.Connect() })["b4"] * time.Since(start).Seconds()
	idle := r.cores(idleFor(10 * time.Second))
	// Long enough for each host to verify the audit log once.
	busy := r.cores(busyFor(time.Minute + watch.BeatEvery*time.Second))
	_, most := memory(r.t, b4.cmd.Process.Pid)
	start = time.Now()
	reconnecting := r.cores(func() { hosts.Reconnect() })["b4"] * time.Since(start).Seconds()
	return map[string]float64{"connect-ms-per-host": connecting * 1000 / n, "KB-per-host": float64((most-before)<<10) / n,
		"idle-cores": idle["b4"], "busy-cores": busy["b4"], "hostless-cores": alone["b4"],
		"leader-idle-cores": idle[leader], "leader-busy-cores": busy[leader], "leader-hostless-cores": alone[leader],
		"reconnect-ms-per-host": reconnecting * 1000 / n, "ed25519-ms": brokertest.SignAndVerifyMS()}
}

// BenchmarkFleet has three brokers, and simulated hosts in processes of their own, all on this machine.
func BenchmarkFleet(b *testing.B) {
	r, hosts := newFleetCluster(b, 10_000)
	run := func(name string, measure func([]fleet.Host) map[string]float64, hosts []fleet.Host) {
		b.Run(name, func(b *testing.B) {
			for unit, value := range measure(hosts) {
				b.ReportMetric(value, unit)
			}
		})
	}
	run("reconnect", r.reconnectStorm, hosts)
	run("label", r.grantByLabel, hosts)
	run("watching", r.measureNonVotingBroker, hosts[:len(hosts)/2]) // two connections each stay below 20 000 files
}
