//go:build root

package agent

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/hosttest/mounttest"
	"pim-ssh/pam/storage"
)

// diskMachine is an enforcing host whose state directory and /run are on small file systems. Its agent has opened two
// grants.
type diskMachine struct {
	*machine
	disk, run        mounttest.Disk
	agent            *testAgent
	revoked, lasting broker.Dossier
	resume           func() // makes a hung disk respond again
}

// diskFailure is one way in which a disk fails.
type diskFailure struct {
	begin func(*diskMachine)
	id    finding.ID
}

var diskFailures = map[string]diskFailure{
	"full":          {func(m *diskMachine) { m.disk.Fill() }, finding.DiskFull},
	"out of inodes": {func(m *diskMachine) { m.disk.UseUpInodes() }, finding.DiskFull},
	"read-only":     {func(m *diskMachine) { m.disk.MakeReadOnly() }, finding.DiskUnwritable},
	"hung":          {func(m *diskMachine) { m.resume = mounttest.Hang(m.T.(*testing.T), m.disk.Dir) }, finding.DiskHung},
}

func onFailingDisks(t *testing.T, test func(*testing.T, *diskMachine, diskFailure)) {
	if !mounttest.InNamespace(t) {
		return
	}
	for name, failure := range diskFailures {
		t.Run(name, func(t *testing.T) { test(t, newDiskMachine(t), failure) })
	}
}

func newDiskMachine(t *testing.T) *diskMachine {
	d := brokertest.New(t, nil)
	m := &diskMachine{machine: newMachine(t, d), disk: mounttest.NewDisk(t, 4), run: mounttest.NewDisk(t, 32), resume: func() {},
		revoked: hosttest.DBAdminGrant("alice", "db1")(d), lasting: hosttest.DBAdminGrant("erin", "db1")(d)}
	m.must(os.CopyFS(filepath.Join(m.disk.Dir, "host"), os.DirFS(filepath.Join(m.Dir, "host"))))
	m.runDir = filepath.Join(m.run.Dir, "pim-ssh")
	m.Dir = m.disk.Dir
	m.reportsRunDir = m.runDir
	m.Units.Sudoers = filepath.Join(m.runDir, sudoersDir)
	m.Enforce()
	m.StoreGrant(m.revoked)
	m.StoreGrant(m.lasting)
	m.start()
	m.list(m.revoked, m.lasting)
	m.wantStarts(m.revoked, true)
	return m
}

func (m *diskMachine) must(err error) {
	m.T.Helper()
	if err != nil {
		m.T.Fatal(err)
	}
}

func (m *diskMachine) start() {
	m.agent = m.startAgent()
	m.agent.reconcile(m.T.Context())
}

// restart stops the agent as a crash would, and starts a new one.
func (m *diskMachine) restart() {
	m.must(m.agent.Close())
	m.start()
}

// reboot is like restart, but also empties /run.
func (m *diskMachine) reboot() {
	m.must(errors.Join(m.agent.Close(), os.RemoveAll(m.runDir)))
	m.start()
}

// list sends the agent the full list of active grants, as a broker does on a new stream, and runs the loop.
func (m *diskMachine) list(live ...broker.Dossier) {
	stream := m.agent.receiver.NewStream(true, nil)
	for _, d := range live {
		m.must(stream.Take(watch.Frame{Dossier: &d}))
	}
	m.must(stream.Take(watch.Frame{Beat: m.agent.clock.Now(), Index: new(uint64)}))
	m.agent.reconcile(m.T.Context())
}

func (m *diskMachine) revoke() {
	m.must(m.agent.takeEnded(m.revoked.Request.Hash(), storage.Tombstone{How: "revoke", At: brokertest.Now()}))
	m.agent.reconcile(m.T.Context())
}

func (m *diskMachine) whyRefused(d broker.Dossier) error {
	g, err := m.agent.ledger.Proved(d.Stem())
	if err == nil {
		err = m.agent.Snapshot().MayStart(g.Grant)
	}
	if err == nil && !m.Units.Has(d.Stem()) {
		err = errNotOpen
	}
	return err
}

func (m *diskMachine) wantStarts(d broker.Dossier, want bool) {
	m.T.Helper()
	if err := m.whyRefused(d); (err == nil) != want {
		m.T.Errorf("sessions may start under %s: want %v, got %v\n%s", d.Stem(), want, err, m.Log)
	}
}

func (m *diskMachine) hasFinding(id finding.ID) bool {
	return slices.ContainsFunc(m.agent.OwnFindings(), func(f finding.Finding) bool { return f.ID == id && f.Next != "" })
}

func TestGrantsActivateAndEndDespiteFailingDisk(t *testing.T) {
	onFailingDisks(t, func(t *testing.T, m *diskMachine, failure diskFailure) {
		agentDir := m.agent.config.AgentDir
		reserve := m.agent.config.AgentDir.ReservedBytes()
		failure.begin(m)
		late := hosttest.DBAdminGrant("alice", "db1")(m.Deployment)
		m.must(m.agent.takeGrant(late))
		m.revoke()
		m.wantStarts(late, true)
		m.wantStarts(m.revoked, false)
		if m.Units.Has(m.revoked.Stem()) || !m.agent.IsEnforcing() {
			t.Error("the revoked grant still has its unit, or the host has stopped enforcing")
		}
		wait.For(t, "the finding", func() bool { return m.hasFinding(failure.id) })

		// The end must reach the brokers.
		ctx, stop := context.WithCancel(t.Context())
		m.agent.reporter.Flush()
		m.agent.reporter.Send(ctx, func(_ context.Context, p statement.Proof) error {
			var r statement.Report
			m.must(statement.DecodeStrict(p.Payload, &r))
			if r.What == statement.GrantEnded {
				stop()
			}
			return nil
		})
		stop()

		m.resume()
		m.disk.Repair()
		wait.For(t, "everything saved", func() bool {
			agentDir.Retry()
			return !agentDir.HasUnsaved() && !m.hasFinding(failure.id) && agentDir.ReservedBytes() == reserve
		})
		m.agent.reporter.Close()
		m.reboot()
		m.wantStarts(late, true)
		m.list(m.revoked, m.lasting, late) // a lie
		m.wantStarts(m.revoked, false)
	})
}

func TestAgentRestartKeepsChangesThatCouldNotBeWrittenToDisk(t *testing.T) {
	onFailingDisks(t, func(t *testing.T, m *diskMachine, failure diskFailure) {
		failure.begin(m)
		m.revoke()
		next := hosttest.NextRevision(m.Deployment, func(doc *policy.Document) { doc.Operators = []statement.Person{"bob"} })
		m.must(m.agent.takePolicy(next.Proofs()[1]))
		if m.agent.config.AgentDir.IsPolicySaved() && failure.id != finding.DiskFull {
			t.Error("enforce would apply the old policy as the new one")
		}
		m.resume() // no agent can start without reading its identity
		m.restart()
		if got := m.agent.ledger.Chain().Ref(); got != next.Ref() {
			t.Errorf("the policy is back at revision %d", got.Revision)
		}
		m.wantStarts(m.lasting, true)
		m.list(m.revoked, m.lasting) // a lie
		m.wantStarts(m.revoked, false)
	})
}

func TestAPolicyThatIsStillBeingSavedRaisesNoFinding(t *testing.T) {
	if !mounttest.InNamespace(t) {
		return
	}
	m := newDiskMachine(t)
	agentDir := m.agent.config.AgentDir
	var applied []bool
	m.agent.config.ApplyPolicy = func(context.Context) error {
		applied = append(applied, agentDir.IsPolicySaved())
		return nil
	}

	// A hung write keeps the revision in memory. It stays there after the disk recovers, until something calls Retry.
	resume := mounttest.Hang(t, agentDir.Path(storage.AsideDir))
	agentDir.Sync(storage.AsideDir)
	next := hosttest.NextRevision(m.Deployment, func(doc *policy.Document) { doc.Operators = []statement.Person{"bob"} })
	m.must(m.agent.takePolicy(next.Proofs()[1]))
	resume()
	wait.For(t, "the disk to accept writes again", func() bool {
		agentDir.Keep(nil, "probe")
		return agentDir.IsSaved("probe")
	})
	if agentDir.IsPolicySaved() {
		t.Fatal("the policy is saved already")
	}

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	err := m.agent.applyPolicy(ctx)
	if err != nil || m.hasFinding(finding.PolicyNotApplied) || !slices.Equal(applied, []bool{true}) {
		t.Errorf("got %v and the findings %v; the policy was on disk when applied: %v", err, m.agent.OwnFindings(), applied)
	}
}

func TestHostThatMayHaveLostARevocationAllowsNothingUntilItSyncs(t *testing.T) {
	if !mounttest.InNamespace(t) {
		return
	}
	m := newDiskMachine(t)
	m.disk.MakeReadOnly()
	m.revoke()
	m.reboot()
	m.wantStarts(m.revoked, false)
	m.disk.Repair()
	m.agent.config.AgentDir.Retry()
	m.agent.reporter.Close() // a clean stop makes the disk no newer
	m.reboot()
	m.must(m.agent.takeBeat(m.agent.clock.Now())) // nor does a beat without a list
	m.wantStarts(m.revoked, false)
	if err := m.whyRefused(m.lasting); !errors.As(err, new(ledger.StaleError)) {
		t.Errorf("before the list: %v", err)
	}
	m.list(m.lasting)
	m.restart()
	m.wantStarts(m.revoked, false)
	m.wantStarts(m.lasting, true)
}

// The brokers may have lost their power too.
func TestGrantsStillWorkAfterAPowerCutEvenIfNoBrokerIsReachable(t *testing.T) {
	if !mounttest.InNamespace(t) {
		return
	}
	m := newDiskMachine(t)
	m.revoke()
	m.reboot()
	m.wantStarts(m.lasting, true)
	m.wantStarts(m.revoked, false)
}

// Such a boot leaves nothing on the disk, not even the mark that an agent ran.
func TestHostBootedReadOnlyActivatesGrantsOnlyAfterBrokerSync(t *testing.T) {
	if !mounttest.InNamespace(t) {
		return
	}
	m := newDiskMachine(t)
	m.agent.reporter.Close()
	m.disk.MakeReadOnly()
	m.reboot()
	m.list(m.revoked, m.lasting)
	m.wantStarts(m.revoked, true)
	m.revoke()
	m.reboot()
	m.wantStarts(m.revoked, false)
	m.list(m.lasting)
	m.wantStarts(m.lasting, true)
}

func TestRestartedAgentWaitsForABrokerIfItCouldNotSaveItsStateAnywhere(t *testing.T) {
	if !mounttest.InNamespace(t) {
		return
	}
	m := newDiskMachine(t)
	m.disk.MakeReadOnly()
	m.run.Fill()
	m.revoke()
	m.run.Repair()
	m.restart()
	m.wantStarts(m.revoked, false)
	m.list(m.lasting)
	m.wantStarts(m.lasting, true)
}

// Any user may be able to fill the disk, so that must not be enough to lose a revocation.
func TestARevocationOnAFullDiskSurvivesAReboot(t *testing.T) {
	if !mounttest.InNamespace(t) {
		return
	}
	for _, name := range []string{"full", "out of inodes"} {
		m := newDiskMachine(t)
		diskFailures[name].begin(m)
		m.revoke()
		m.reboot()
		m.list(m.revoked, m.lasting) // a lie
		m.wantStarts(m.revoked, false)
		m.wantStarts(m.lasting, true)
	}
}

func TestReloadingStateWhileTheDiskHangsDoesNotEndAnyGrant(t *testing.T) {
	if !mounttest.InNamespace(t) {
		return
	}
	m := newDiskMachine(t)
	diskFailures["hung"].begin(m)
	if err := m.agent.ledger.Reload(); !errors.Is(err, storage.ErrHung) {
		t.Errorf("reload: %v", err)
	}
	m.agent.reconcile(t.Context())
	m.wantStarts(m.lasting, true)
}

// The sealer is stuck in the disk with its lock held, and a new policy makes the host reconnect.
func TestSudoAndRevocationsWorkOverANewConnectionWhileTheDiskHangs(t *testing.T) {
	if !mounttest.InNamespace(t) {
		return
	}
	m := newDiskMachine(t)
	b := hosttest.NewScriptedBroker(t, m.Deployment, m.Deployment.BrokerKey)
	m.brokerAddress = b.Address()
	m.records = true
	m.restart()
	checkpoint := m.agent.config.AgentDir.Path("pieces", "checkpoint")
	m.must(os.MkdirAll(checkpoint, 0o700))
	defer mounttest.Hang(t, checkpoint)()
	go m.agent.sealer.Run(t.Context(), m.agent, m.agent.reporter)
	s := m.serveAgent(m.agent)
	b.SendFrame(watch.Frame{Dossier: &m.revoked})
	b.SendBeat(m.Machine, 7)
	wait.For(t, "the list", func() bool { return !m.Units.Has(m.lasting.Stem()) })

	defer mounttest.Hang(t, m.disk.Dir)()
	next := hosttest.NextRevision(m.Deployment, func(doc *policy.Document) { doc.Operators = []statement.Person{"bob"} })
	b.SendFrame(watch.Frame{Index: hosttest.Index(8), Policy: &next.Proofs()[1]})
	wait.For(t, "a second stream", func() bool { return b.Watches() == 2 })
	sudo := hosttest.NewCaller(t, hosttest.AliceUID, 0)
	if got := sudo.Ask(s.pam, sudoAccount("alice")); !got.Allow {
		t.Fatalf("%+v\n%s", got, m.Log)
	}
	b.SendFrame(watch.Frame{Index: hosttest.Index(9), Ended: &watch.EndedFrame{Request: m.revoked.Request.Hash(),
		How: broker.EndedByRevoke, At: brokertest.Now()}})
	wait.For(t, "the end of the sudo run", sudo.IsDead)
	if got := hosttest.NewCaller(t, hosttest.AliceUID, 0).Ask(s.pam, sudoAccount("alice")); got.Allow {
		t.Error("sudo is allowed after the revocation")
	}
	wait.For(t, "the finding", func() bool { return hasCondition(m.agent, string(finding.DiskHung)) })
}
