//go:build slow

package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pim-ssh/packaging/test/testcache"
	"pim-ssh/packaging/test/wait"
)

const release040 = "3b8fb2f8a6eb48abfd3b57e16787ad1001878815"

// BenchmarkSSHCheck measures how much slower `pim-ssh login --setup` makes each ssh command, for this checkout and for
// 0.4.0. It alternates between the two, so that noise affects both alike.
func BenchmarkSSHCheck(b *testing.B) {
	source := b.TempDir()
	mustRun(b, exec.Command("sh", "-c", `git -c safe.directory='*' -C ../../.. archive "$0" | tar -xC "$1"`, release040, source))
	released := compile(b, source, "pim-ssh")
	current := compile(b, "../../..", "pim-ssh")
	releasedHome := homeWithGrant(b, released, compile(b, source, "pim-brokerd"), "account", "join")
	currentHome := homeWithGrant(b, current, compile(b, "../../..", "pim-brokerd"), "login")

	for range 5 {
		b.Run("match", func(b *testing.B) {
			var plain, before, now []float64
			for range 100 {
				plain = append(plain, currentHome.timeSSH(b, "none"))
				before = append(before, releasedHome.timeSSH(b, ".ssh/config"))
				now = append(now, currentHome.timeSSH(b, ".ssh/config"))
			}
			b.ReportMetric(median(now)-median(plain), "more-ms")
			b.ReportMetric(median(before)-median(plain), "floor-ms")
		})
	}
}

func mustRun(b *testing.B, cmd *exec.Cmd) string {
	b.Helper()
	out, err := cmd.CombinedOutput()
	if err != nil {
		b.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return string(out)
}

// compile builds a program as make does, and returns its path.
func compile(b *testing.B, source, name string) string {
	program := filepath.Join(b.TempDir(), name)
	build := testcache.Build{Source: source, Env: []string{"CGO_ENABLED=0"}}
	if err := build.Compile(program, "./cmd/"+name); err != nil {
		b.Fatal(err)
	}
	return program
}

func startBroker(b *testing.B, program string) (dir string, stop func()) {
	dir = b.TempDir()
	broker := exec.Command(program, "dev", "--dir", dir)
	if err := broker.Start(); err != nil {
		b.Fatal(err)
	}
	stop = func() {
		broker.Process.Kill()
		broker.Wait()
	}
	b.Cleanup(stop)
	wait.For(b, "the broker is ready", func() bool {
		_, err := os.Stat(filepath.Join(dir, "ready"))
		return err == nil
	})
	return dir, stop
}

// home is the home directory of a user whose shell is bash.
type home string

// homeWithGrant returns a home with a grant for web1. login is the command with which this build joins a deployment.
func homeWithGrant(b *testing.B, program, brokerd string, login ...string) home {
	deployment, stopBroker := startBroker(b, brokerd)
	defer stopBroker()
	h := home(b.TempDir())
	key := filepath.Join(deployment, "keys", "erin")
	mustRun(b, h.command(program, append(login, filepath.Join(deployment, "chain"), "--key", key, "--setup")...))
	mustRun(b, h.command(program, "request", "web-deploy@web1", "--why", "a benchmark"))
	return h
}

func (h home) command(program string, args ...string) *exec.Cmd {
	cmd := exec.Command(program, args...)
	cmd.Dir = string(h)
	cmd.Env = []string{"PATH=/usr/bin:/bin", "SHELL=/bin/bash", "LANG=C.UTF-8", "HOME=" + cmd.Dir, "XDG_RUNTIME_DIR=" + cmd.Dir}
	return cmd
}

// timeSSH returns how many milliseconds ssh takes to evaluate the given configuration file.
func (h home) timeSSH(b *testing.B, config string) float64 {
	cmd := h.command("ssh", "-TG", "-F", config, "deploy@web1")
	start := time.Now()
	out := mustRun(b, cmd)
	took := time.Since(start)
	if config != "none" && !strings.Contains(out, "\ncertificatefile ") {
		b.Fatalf("ssh has no certificate:\n%s", out)
	}
	// Each login leaves a marker file for a minute. Hundreds of them would slow both releases, and hide the difference.
	os.Remove(filepath.Join(string(h), ".local/state/pim-ssh/logins", fmt.Sprint("deploy@", cmd.Process.Pid)))
	return took.Seconds() * 1000
}
