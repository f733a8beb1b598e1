package main

import (
	"bufio"
	"context"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const exampleAddress = "192.0.2.7:7443"

func (b *newBroker) setupAt(address string, flags ...string) string {
	b.t.Helper()
	return runProgram(b.t, 0, append([]string{"setup", "--address", address, "--dir", b.dir, "--config", b.config}, flags...)...)
}

func (b *newBroker) mustHave(name, listen string) {
	b.t.Helper()
	c, err := readConfig(b.config)
	check(b.t, err)
	if string(c.Name) != name || c.Listen != listen {
		b.t.Errorf("broker %s listens on %s, want %s on %s", c.Name, c.Listen, name, listen)
	}
}

func (b *newBroker) mustBeUntouched() {
	b.t.Helper()
	if written, _ := os.ReadDir(filepath.Dir(b.config)); len(written) > 0 {
		b.t.Errorf("a refused command wrote %v", written)
	}
}

func TestSetupAndInitRefuseInvalidAddressOrNameBeforeWriting(t *testing.T) {
	t.Parallel()
	for _, address := range []string{"0.0.0.0:7443", "[::]:7443", "[::ffff:0.0.0.0]:7443", "::", ":7443", "b1:0", "b1:70000",
		"fd00::5:7443", "[fe80::1%eth0]:7443", "https://b1:7443"} {
		b := installBroker(t, "b1")
		mustSay(t, runProgram(t, 2, "setup", "--address", address, "--name", "b1", "--dir", b.dir, "--config", b.config), "invalid address")
		mustSay(t, runProgram(t, 1, "init", "--address", address, "--name", "b1", "--dir", b.dir), "invalid address")
		b.mustBeUntouched()
	}
	b := installBroker(t, "")
	runProgram(t, 1, "setup", "--address", "b1:7443", "--name", "B 1", "--dir", b.dir, "--config", b.config)
	b.mustBeUntouched()
}

// The machine need not have the address, as behind NAT. No broker is started, and nothing is dialled.
func TestSetupAndInitAcceptEveryKindOfAddress(t *testing.T) {
	t.Parallel()
	longest := strings.Repeat("b.", 126) + "b:65535"
	for address, listen := range map[string]string{
		"192.0.2.7:7443": ":7443", "[2001:db8::7]:443": ":443", "[::1]:7443": "[::1]:7443", longest: ":65535",
	} {
		b := installBroker(t, "b1")
		lines := allMatches(b.setupAt(address, "--name", "b1"), `(?m)^pim-ssh init (\S+)$`)
		if len(lines) != 1 || parseJoinCode(t, lines[0]).Address != address {
			t.Errorf("%s: got the join codes %q", address, lines)
		}
		b.mustHave("b1", listen)
		mustSay(t, runProgram(t, 0, "init", "--address", address, "--name", "b1", "--dir", b.dir), address)
	}
}

func TestRepeatedSetupUpdatesAddressButKeepsCustomSettings(t *testing.T) {
	t.Parallel()
	b := installBroker(t, "")
	b.setupAt("localhost:7443")
	mustSay(t, b.setupAt("b1.corp.example:443"), "must be restarted")
	b.mustHave("b1", ":443")
	b.setupAt("127.0.0.1:7443", "--name", "chosen")
	b.mustHave("chosen", "127.0.0.1:7443")
	b.setupAt("b2.corp.example:7443")
	b.mustHave("chosen", ":7443")

	write(t, filepath.Dir(b.config), "broker.yaml", "dir: "+b.dir+"\nlisten: \"127.0.0.1:7443\"\n")
	mustSay(t, b.setupAt("b3.corp.example:7443"), "listens on 127.0.0.1:7443. Unless")
	b.mustHave("chosen", "127.0.0.1:7443")
}

func TestSetupCommandDoesNotRenameABrokerThatHasJoinedADeployment(t *testing.T) {
	t.Parallel()
	b, line := startWaitingBroker(t, "b1")
	dave := newUser(t)
	dave.init(0, line)
	dave.eventually("audit", "verify")
	b.kill()
	mustSay(t, b.setupAt("b2.corp.example:443"), "keeps its name and address", "pim-brokerd run --config "+b.config)
	b.mustHave("b1", b.address)

	runProgram(t, 0, "quarantine", "--dir", b.dir)
	b.setupAt("b1.corp.example:7443")
	b.setupAt("b2.corp.example:7443")
	b.mustHave("b1", b.address)
}

func TestRunFailsAtOnceOnBusyOrInvalidListenAddress(t *testing.T) {
	t.Parallel()
	b := installBroker(t, "b1")
	b.setup()
	other, err := net.Listen("tcp", b.address)
	check(t, err)
	defer other.Close()
	mustSay(t, runProgram(t, 1, "run", "--config", b.config), "address already in use")
	write(t, filepath.Dir(b.config), "broker.yaml", "dir: "+b.dir+"\nlisten: 127.0.0.1:x7443\n")
	mustSay(t, runProgram(t, 1, "run", "--config", b.config), "x7443")
}

// The address is only bound, which fails. Nothing is dialled.
func TestASignalEndsTheWaitForTheListenAddress(t *testing.T) {
	t.Parallel()
	waiting := installBroker(t, "b1")
	waiting.setup()
	waiting.listenOn(exampleAddress)
	plain := installBroker(t, "b1")
	runProgram(t, 0, "init", "--address", plain.address, "--name", "b1", "--dir", plain.dir)
	plain.listenOn(exampleAddress)
	for _, c := range []struct {
		words []string
		code  int
	}{
		{[]string{"run", "--config", waiting.config}, 0},
		{[]string{"run", "--config", plain.config}, 0},
		{[]string{"dev", "--dir", t.TempDir(), "--listen", exampleAddress}, 1},
	} {
		ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
		cmd := brokerd(ctx, c.words...)
		stderr, err := cmd.StderrPipe()
		check(t, err)
		check(t, cmd.Start())
		for lines := bufio.NewScanner(stderr); lines.Scan(); {
			if strings.Contains(lines.Text(), "waiting for the listen address") {
				check(t, cmd.Process.Signal(os.Interrupt))
			}
		}
		if err := cmd.Wait(); cmd.ProcessState.ExitCode() != c.code {
			t.Errorf("%v: %v, want exit code %d", c.words, err, c.code)
		}
		cancel()
	}
}
