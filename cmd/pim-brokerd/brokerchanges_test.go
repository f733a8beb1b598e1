//go:build slow

package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/broker/statement"
)

// deploymentOf sets up the named brokers as the guides describe. The returned user is both steward and operator.
func deploymentOf(t *testing.T, names ...string) (*cliUser, []*newBroker) {
	dave := newUser(t)
	var brokers []*newBroker
	for i, name := range names {
		b, line := startWaitingBroker(t, name)
		brokers = append(brokers, b)
		if i == 0 {
			dave.init(0, line)
		} else {
			dave.mustRun(0, "cluster", "add", line, "--yes")
		}
	}
	return dave, brokers
}

// renumber restarts a broker on another address.
func (b *newBroker) renumber() {
	b.kill()
	b.address = freeAddress()
	b.listenOn(b.address)
	b.start()
}

// followRunbook runs the commands that a section of broker-changes.md gives for a user, and returns their output.
// oldAndNew has pairs of strings to replace in the commands.
func (d *cliUser) followRunbook(heading, user string, oldAndNew ...string) string {
	d.t.Helper()
	page, err := os.ReadFile("../../packaging/doc/operate/broker-changes.md")
	if err != nil {
		d.t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n##")
	script := allMatches(section, "# as "+user+"\n([^`]+)")[0]
	script = strings.NewReplacer(append(oldAndNew, "pim-ssh", d.cli, "policy edit", "policy edit --yes",
		"policy.yaml", userPolicy)...).Replace(script)
	out, err := d.command("sh", "-ec", script).CombinedOutput()
	if err != nil {
		d.t.Fatalf("the runbook's commands failed:\n%s%v\n%s", script, err, out)
	}
	return string(out)
}

// eventuallySays repeats a pim-ssh command until its output contains want, and returns that output.
func (d *cliUser) eventuallySays(want string, words ...string) (said string) {
	d.t.Helper()
	defer func() { d.t.Log(said) }()
	(&testCluster{t: d.t}).waitFor(want, func() bool {
		out, talk, _ := d.run(words...)
		said = out + talk
		return strings.Contains(said, want)
	})
	return said
}

const threeAnswer = "3 of 3 voting brokers answer"

// hasDialled reports whether the other end of conn belongs to the broker's process.
func (b *newBroker) hasDialled(conn net.Conn) bool {
	process := fmt.Sprintf("/proc/%d/", b.cmd.Process.Pid)
	table, _ := os.ReadFile(process + "net/tcp")
	row := fmt.Sprintf(`: \w+:%04X (?:\S+ +){7}(\d+)`, conn.RemoteAddr().(*net.TCPAddr).Port)
	descriptors, _ := filepath.Glob(process + "fd/*")
	for _, inode := range allMatches(string(table), row) {
		for _, descriptor := range descriptors {
			if target, _ := os.Readlink(descriptor); target == "socket:["+inode+"]" {
				return true
			}
		}
	}
	return false
}

func TestOneWayConnectionFailureBetweenBrokersIsReported(t *testing.T) {
	t.Parallel()
	dave, others := deploymentOf(t, "a1", "a2")
	a2 := *others[1] // the network reads it until after the test
	b1, network, line := brokerBehindProxy(t)
	dave.mustRun(0, "cluster", "add", line, "--yes")
	dave.eventuallySays(threeAnswer, "doctor")

	// Open connections keep working, as they do when a DNS record is deleted.
	network.handle(func(_ int32, caller net.Conn) {
		if !a2.hasDialled(caller) {
			forward(caller, caller, b1)
		}
	})
	const broken = "a2 cannot reach b1"
	for _, command := range []string{"doctor", "cluster status", "cluster add --yes " + line, "cluster remove a1 --no-input"} {
		dave.eventuallySays(broken, strings.Fields(command)...)
	}

	network.pass(b1)
	dave.eventuallySays(threeAnswer, "doctor")
}

func TestRemovingABrokerWarnsOfHostsThatCanReachNoOtherBroker(t *testing.T) {
	r := newTestCluster(t)
	dave := r.joinedUser("dave")
	host, err := api.NewClient(api.Config{Policy: r.deployment.Chain.Current(), Identity: r.host, Address: r.brokers["b2"].address})
	r.must(err)
	var feed hoststate.Feed
	feed.Publish(hoststate.State{Mode: statement.Enforcing, Reaches: []statement.BrokerName{"b2"}})
	stream, err := untilAnswered(func() (*api.Stream, error) { return host.WatchAsHost(t.Context(), nil, &feed) })
	r.must(err)
	defer stream.Close()
	dave.eventuallySays("pim-hostd doctor on them: web1", "cluster", "remove", "b2", "--no-input")
	if said := dave.mustRun(2, "cluster", "remove", "b3", "--no-input"); strings.Contains(said, "web1") {
		t.Errorf("web1 does not need b3:\n%s", said)
	}
	feed.Publish(hoststate.State{Mode: statement.Enforcing, Version: "0.4.0"})
	if said := dave.eventuallySays("1 host did not report", "cluster", "remove", "b2", "--no-input"); strings.Contains(said, "web1") {
		t.Errorf("web1 may reach every broker:\n%s", said)
	}
}

func TestBrokerCanChangeAddressAndBeReplacedUnderSameName(t *testing.T) {
	t.Parallel()
	dave, brokers := deploymentOf(t, "b1", "b2", "b3")
	b3 := brokers[2]
	b3.renumber()
	mustSay(t, dave.eventuallySays("leads", "cluster", "status"), "pim-ssh policy edit brokers.b3.address=HOST:PORT",
		"pim-ssh cluster remove b3")
	stranger, _ := startWaitingBroker(t, "b9")
	for _, mistyped := range []string{freeAddress(), stranger.address} {
		mustSay(t, dave.mustRun(2, "policy", "edit", "brokers.b3.address="+mistyped, "--no-input"),
			"broker b3 does not answer at "+mistyped)
	}
	if said := dave.followRunbook("Change a broker's address", "dave", exampleAddress, b3.address); strings.Contains(said, "does not answer at") {
		t.Error(said)
	}
	dave.eventuallySays(threeAnswer, "doctor")

	for _, lost := range []*newBroker{b3, brokers[0]} { // one that was added, and the founder
		lost.kill()
		_, line := startWaitingBroker(t, lost.name)
		dave.eventuallySays("leads", "cluster", "status")
		mustSay(t, dave.mustRun(broker.Conflict.ExitCode(), "cluster", "add", line, "--yes"), "pim-ssh cluster remove "+lost.name)
		mustSay(t, dave.mustRun(0, "cluster", "remove", lost.name, "--yes"), "pim-ssh cluster add CODE")
		dave.mustRun(0, "cluster", "add", line, "--yes")
		dave.eventuallySays(threeAnswer, "doctor")
	}
	dave.eventually("audit", "verify")
}

func TestRunbookRecoversSingleBrokerAfterAddressChange(t *testing.T) {
	t.Parallel()
	dave, brokers := deploymentOf(t, "b1")
	laptop := newUser(t)
	laptop.mustRun(0, "login", "--no-sso", dave.file(userChain), "--key", dave.file(".ssh/id_ecdsa"))
	mustSay(t, dave.mustRun(1, "policy", "edit", "brokers.b1.address="+freeAddress(), "--yes"), "pim-ssh policy sign")
	brokers[0].renumber()
	mustSay(t, dave.mustRun(69, "cluster", "status"), "PIM_SSH_BROKER=HOST:PORT", "broker-changes.md")
	dave.followRunbook("If it is the only broker", "dave", exampleAddress, brokers[0].address)
	dave.mustRun(0, "cluster", "status")
	mustSay(t, laptop.mustRun(69, "status"), "PIM_SSH_BROKER=HOST:PORT")
	laptop.followRunbook("If it is the only broker", "each user", exampleAddress, brokers[0].address)
	laptop.mustRun(0, "status")
}

func TestOneSurvivorOfThreeBecomesAClusterAgain(t *testing.T) {
	t.Parallel()
	dave, brokers := deploymentOf(t, "b2", "b3", "b1") // the survivor is not the founder
	b1 := brokers[2]
	brokers[0].kill()
	brokers[1].kill()
	mustSay(t, dave.mustRun(69, "cluster", "status"), "start b2 or b3", "broker-changes.md")

	oldAddress := b1.address
	b1.renumber()
	editor := fmt.Sprintf("sed -i '/^  b[23]: {/d; /^  b2:$/,+5d; s/%s/%s/'", regexp.QuoteMeta(oldAddress), b1.address)
	dave.followRunbook("Only one broker is left", "dave", "${EDITOR:-vi}", editor)
	b1.kill()
	secret, public := dave.ageKey()
	runProgram(t, 0, "export", dave.file("export"), "--to", public, "--config", b1.config)
	dave.mustRun(0, "cluster", "restore", "export", "--identity", secret, "--custodian", dave.file(userRecovery),
		"--why", "two brokers are lost", "--yes", "--out", "epoch")
	runProgram(t, 0, "quarantine", "--dir", b1.dir)
	runProgram(t, 0, "restore", dave.file("epoch"), "--dir", b1.dir)
	b1.start()

	_, second := startWaitingBroker(t, "b2")
	_, third := startWaitingBroker(t, "b3")
	dave.eventuallySays("added b2,b3", "cluster", "add", second, third, "--yes")
	dave.eventuallySays(threeAnswer, "doctor")
	dave.eventually("audit", "verify")
}

func TestAClonedBrokerStopsAndTheOriginalContinues(t *testing.T) {
	t.Parallel()
	for _, names := range [][]string{{"b3"}, {"b1", "b2", "b3"}} {
		dave, brokers := deploymentOf(t, names...)
		original := brokers[len(brokers)-1]
		clone := installBroker(t, "b4")
		original.kill()
		check(t, exec.Command("cp", "-a", original.dir, clone.dir).Run())
		clone.listenOn(clone.address)
		original.start()

		ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
		said, err := brokerd(ctx, "run", "--config", clone.config).CombinedOutput()
		cancel()
		if err == nil || !strings.Contains(string(said), "another machine is running as broker b3") {
			t.Fatalf("the clone ended with %v:\n%s", err, said)
		}

		check(t, os.RemoveAll(clone.dir))
		line := clone.line()
		clone.start()
		dave.mustRun(0, "cluster", "add", line, "--yes")
		dave.eventually("audit", "verify")
		dave.followRunbook("A broker was cloned", "dave")
	}
}
