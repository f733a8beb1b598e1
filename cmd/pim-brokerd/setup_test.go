package main

import (
	"bytes"
	"encoding/json/v2"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/invite"
	"pim-ssh/broker/rules/event"
)

// newBroker is a machine on which the broker's package is installed, but not yet set up.
type newBroker struct {
	t                      *testing.T
	name, address, listens string
	dir, config            string
	cmd                    *exec.Cmd
}

func installBroker(t *testing.T, name string) *newBroker {
	root := t.TempDir()
	address := freeAddress()
	b := &newBroker{t: t, name: name, address: address, listens: address, dir: filepath.Join(root, "data"),
		config: filepath.Join(root, "broker.yaml")}
	t.Cleanup(b.kill)
	return b
}

// startWaitingBroker sets up and starts a broker, which then waits for its first policy. It returns the broker and its
// join code.
func startWaitingBroker(t *testing.T, name string) (*newBroker, string) {
	b := installBroker(t, name)
	line := b.line()
	b.start()
	return b, line
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func mustSay(t *testing.T, said string, all ...string) {
	t.Helper()
	for _, want := range all {
		if !strings.Contains(said, want) {
			t.Errorf("want %q in:\n%s", want, said)
		}
	}
}

func (b *newBroker) setup() string {
	b.t.Helper()
	return runProgram(b.t, 0, "setup", "--address", b.address, "--name", b.name, "--dir", b.dir, "--config", b.config)
}

// line runs pim-brokerd setup, and returns the join code from the `pim-ssh init` command that it prints.
func (b *newBroker) line() string {
	b.t.Helper()
	said := b.setup()
	found := allMatches(said, `(?m)^pim-ssh init (\S+)$`)
	if len(found) != 1 || len("pim-ssh init "+found[0]) >= 200 {
		b.t.Fatalf("want one command of under 200 characters:\n%s", said)
	}
	return found[0]
}

func (b *newBroker) start() {
	b.t.Helper()
	log := &processOutput{}
	b.cmd = brokerd(b.t.Context(), "run", "--config", b.config)
	b.cmd.Stderr = log
	check(b.t, b.cmd.Start())
	b.t.Cleanup(func() {
		if b.t.Failed() {
			b.t.Logf("%s:\n%s", b.name, log)
		}
	})
	(&testCluster{t: b.t}).waitFor(b.name+" listens", func() bool {
		return strings.Contains(log.String(), "waiting for its first policy") || strings.Contains(log.String(), "ready")
	})
}

// listenOn sets the listen address in broker.yaml.
func (b *newBroker) listenOn(address string) {
	b.listens = address
	write(b.t, filepath.Dir(b.config), "broker.yaml", fmt.Sprintf("listen: %q\ndir: %q\n", address, b.dir))
}

func (b *newBroker) kill() {
	if b.cmd != nil {
		b.cmd.Process.Kill()
		b.cmd.Wait()
		b.cmd = nil
	}
}

func (b *newBroker) mustStillWait() {
	b.t.Helper()
	if _, err := os.Stat(filepath.Join(b.dir, "raft.db")); err == nil || !isInvited(b.dir) {
		b.t.Fatalf("%s has accepted a policy", b.name)
	}
}

// newUser returns a user with an empty home directory.
func newUser(t *testing.T) *cliUser { return &cliUser{t, t.TempDir(), cli(t)} }

func (d *cliUser) init(code int, line string) string {
	d.t.Helper()
	return d.mustRun(code, "init", line, "--person", "dave", "--yes")
}

// eventually repeats a command until it succeeds, while brokers elect a leader or publish the audit log.
func (d *cliUser) eventually(words ...string) {
	d.t.Helper()
	(&testCluster{t: d.t}).waitFor("pim-ssh "+strings.Join(words, " ")+" succeeds", func() bool {
		_, _, code := d.run(words...)
		return code == 0
	})
}

func (d *cliUser) read(name string) string {
	d.t.Helper()
	data, err := os.ReadFile(d.file(name))
	if err != nil {
		d.t.Fatal(err)
	}
	return string(data)
}

func (d *cliUser) mustNotHaveJoined() {
	d.t.Helper()
	if _, err := os.Stat(d.file(userChain)); err == nil {
		d.t.Fatal("the user has joined a deployment")
	}
}

// The paths of a cliUser's files, relative to its directory.
const (
	userChain    = "state/pim-ssh/chain"
	userPolicy   = "config/pim-ssh/policy.yaml"
	userRecovery = "config/pim-ssh/recovery-key"
)

func meet(t *testing.T, line invite.Line) *api.InvitedBroker {
	t.Helper()
	met, err := api.MeetBroker(t.Context(), line)
	check(t, err)
	return met
}

func parseJoinCode(t *testing.T, text string) invite.Line {
	t.Helper()
	line, err := invite.Parse(text)
	check(t, err)
	return line
}

func TestSetupAndInitCreateADeploymentAndCanBeRepeated(t *testing.T) {
	t.Parallel()
	b1, line := startWaitingBroker(t, "b1")
	mustSay(t, runProgram(t, 0, "check-config", b1.config), "is valid")
	dave := newUser(t)
	mustSay(t, dave.mustRun(2, "init", line, "--no-input"), "add --yes")
	b1.mustStillWait()

	out, talk, code := dave.run("init", line, "--person", "dave", "--yes")
	if code != 0 || out != "pim-ssh host add NAME\n" {
		t.Fatalf("exit %d:\n%s%s", code, out, talk)
	}
	mustSay(t, talk, "Move the recovery key offline: "+dave.file(userRecovery))
	mustSay(t, dave.read(".ssh/config"), "Include")
	mustSay(t, dave.read("config/pim-ssh/.gitignore"), "recovery-key\n")
	recovery := strings.Fields(dave.read(userRecovery + ".pub"))[1]
	mustSay(t, dave.read(userPolicy), "# Stewards sign", recovery, strings.Fields(dave.read(".ssh/id_ecdsa.pub"))[1])
	mustSay(t, dave.mustRun(0, "account", "whoami"), "steward", "operator", "auditor")
	mustSay(t, dave.mustRun(0, "roles"), "root")
	mustSay(t, dave.mustRun(0, "cluster", "rules"), fmt.Sprint(event.Rules))

	check(t, os.Remove(dave.file(userRecovery+".pub")))
	mustSay(t, dave.mustRun(0, "doctor"), "the recovery key is still on this computer")

	chain := dave.read(userChain)
	check(t, os.Rename(dave.file(userRecovery), dave.file("usb")))
	check(t, os.WriteFile(dave.file(userRecovery), []byte("damaged"), 0o600))
	mustSay(t, dave.mustRun(0, "doctor", "--json"), "no key found")
	check(t, os.Remove(dave.file(userRecovery)))
	b1.kill()
	mustSay(t, b1.setup(), "b1 is already set up")
	b1.start()
	if said := dave.init(0, line); strings.Contains(said, "recovery key") || dave.read(userChain) != chain {
		t.Errorf("the second run made a new key or policy:\n%s", said)
	}
	dave.eventually("audit", "verify")

	_, second := startWaitingBroker(t, "b2")
	mustSay(t, dave.init(broker.Conflict.ExitCode(), second), "already joined", "pim-ssh cluster add CODE")
}

func TestJoinCodeWorksOnlyOnce(t *testing.T) {
	t.Parallel()
	b1, line := startWaitingBroker(t, "b1")
	early := meet(t, parseJoinCode(t, line))
	dave := newUser(t)
	mallory := newUser(t)
	dave.init(0, line)
	mustSay(t, mallory.init(broker.Conflict.ExitCode(), line), "already been used")
	mallory.mustNotHaveJoined()
	proofs, _, err := readChainFile(dave.file(userChain))
	check(t, err)
	if err := early.HandOver(t.Context(), api.Handover{Policies: proofs}); broker.KindOf(err) != broker.Conflict {
		t.Errorf("a second handover: %v", err)
	}

	// Its data is set aside, but a new deployment must not start over the audit log that it has published.
	dave.eventually("audit", "verify")
	b1.kill()
	runProgram(t, 0, "quarantine", "--dir", b1.dir)
	fresh := b1.line()
	b1.start()
	mustSay(t, mallory.init(broker.Denied.ExitCode(), line), "no longer valid")
	mustSay(t, mallory.init(broker.Invalid.ExitCode(), fresh), "audit log of an earlier deployment")
	mallory.mustNotHaveJoined()
}

func TestUnusableJoinCodesGetClearError(t *testing.T) {
	t.Parallel()
	b1, replaced := startWaitingBroker(t, "b1")
	line := parseJoinCode(t, b1.line())
	dave := newUser(t)
	guessed := line
	later := line
	forHost := line
	guessed.Secret[0]++
	later.Expires++
	forHost.Kind = invite.Host
	for text, want := range map[string]string{
		line.Text()[:len(line.Text())-9]: "cut short", line.Text()[3:]: "not a join code", forHost.Text(): "pim-hostd join",
		replaced: "printed a newer one", guessed.Text(): "no longer valid", later.Text(): "no longer valid",
	} {
		_, talk, code := dave.run("init", text, "--yes")
		if code == 0 || !strings.Contains(talk, want) {
			t.Errorf("%s: exit %d, want %q:\n%s", text, code, want, talk)
		}
	}

	// The broker checks for itself what the command has checked.
	expired := line
	expired.Expires = clock() - 1
	refuses := func(line invite.Line, want string) {
		t.Helper()
		if err := meet(t, line).HandOver(t.Context(), api.Handover{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	refuses(guessed, "not the join code")
	refuses(parseJoinCode(t, replaced), "not the join code")
	refuses(line, "does not contain a policy")
	check(t, invitation{Verifier: invite.Verifier(expired.Password()), Expires: expired.Expires}.write(b1.dir))
	refuses(expired, "the join code expired")
	mustSay(t, dave.init(broker.Denied.ExitCode(), expired.Text()), "the join code expired", "pim-brokerd setup")

	b1.mustStillWait()
	if _, err := os.Stat(dave.file(userRecovery)); err == nil {
		t.Error("a refused join code created a recovery key")
	}
	dave.init(0, b1.line())
}

func TestSetupCommandKeepsTheBrokersNameAndSettingsWhenRepeated(t *testing.T) {
	t.Parallel()
	b := installBroker(t, "")
	run := func(words ...string) (result setupJSON) {
		t.Helper()
		out, err := brokerd(t.Context(), append([]string{"setup", "--json", "--dir", b.dir, "--config", b.config}, words...)...).Output()
		check(t, err)
		check(t, json.Unmarshal(out, &result))
		return result
	}
	first := run("--address", "pim1.corp.example:7444")
	settings, err := os.ReadFile(b.config)
	check(t, err)
	mustSay(t, string(settings), `listen: ":7444"`)
	write(t, filepath.Dir(b.config), "broker.yaml", string(settings)+"# mine\n")
	again := run("--address", "pim1.corp.example:7444")
	renamed := run("--address", "pim1.corp.example:7444", "--name", "b7")
	if first.Broker != "pim1" || renamed.Broker != "b7" || first.Line == again.Line ||
		parseJoinCode(t, first.Line).Pin != parseJoinCode(t, again.Line).Pin {
		t.Errorf("%+v\n%+v\n%+v", first, again, renamed)
	}
	run("--address", "b7:443")
	settings, err = os.ReadFile(b.config)
	check(t, err)
	mustSay(t, string(settings), "# mine", `listen: ":443"`)
	mustSay(t, runProgram(t, 2, "setup", "--address", "b7", "--config", b.config), "expected HOST:PORT")
	mustSay(t, runProgram(t, 2, "setup", "--address", "::1:7443", "--config", b.config), "[2001:db8::7]:7443")
	mustSay(t, runProgram(t, 1, "setup", "--address", "b7:7444", "--config", b.config, "--dir", t.TempDir()), "keeps the data in")
}

func TestUnjoinedBrokerStopsOnSIGTERMAndKeepsItsJoinCode(t *testing.T) {
	t.Parallel()
	b1, line := startWaitingBroker(t, "b1")
	check(t, b1.cmd.Process.Signal(syscall.SIGTERM))
	check(t, b1.cmd.Wait())
	dave := newUser(t)
	mustSay(t, dave.init(broker.Unavailable.ExitCode(), line), "cannot reach the broker", b1.address)
	write(t, b1.dir, "events.db", "what a handover left when the power failed")
	b1.start()
	dave.init(0, line)
}

func FuzzHandover(f *testing.F) {
	f.Add([]byte(`{"policies":[{"payload":"e30=","signatures":["AA=="]}],"join":true}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		handover, _ := readHandover(bytes.NewReader(body))
		if _, err := policy.Verify(handover.Policies); err == nil {
			t.Error("a policy that nobody signed was verified")
		}
	})
}
