//go:build lab && (medium || slow)

package lab

import (
	"bufio"
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// upTimes are the delays after which tests interrupt `lab up`, which takes a second or two.
var upTimes = []time.Duration{30, 80, 150, 250, 400, 600, 900}

func init() {
	for i := range upTimes {
		upTimes[i] *= time.Millisecond
	}
}

// processes lists the processes in the lab's cgroups and those whose arguments or environment contain its name. It skips
// zombies.
func processes(t *testing.T, name string) []string {
	t.Helper()
	dirs, err := filepath.Glob("/proc/[0-9]*")
	if err != nil {
		t.Fatal(err)
	}
	var found []string
	for _, dir := range dirs {
		if filepath.Base(dir) == strconv.Itoa(os.Getpid()) {
			continue
		}
		stat, _ := os.ReadFile(dir + "/stat")
		if _, state, ok := bytes.Cut(stat, []byte(") ")); !ok || state[0] == 'Z' {
			continue
		}
		for _, file := range []string{"cgroup", "cmdline", "environ"} {
			content, _ := os.ReadFile(dir + "/" + file)
			if bytes.Contains(content, []byte(name)) {
				found = append(found, dir+" "+file+" "+string(content))
			}
		}
	}
	return found
}

// TestLabIsTornDownWhenTestProcessIsKilled runs itself again, and kills that process while it has a lab.
func TestLabIsTornDownWhenTestProcessIsKilled(t *testing.T) {
	parallel(t)
	const held = "LAB_TEST_HELD"
	if os.Getenv(held) != "" {
		fmt.Println(labtest.Up(t, "--bare", "--brokers", "0", "--hosts", "0").Name())
		select {}
	}
	child := exec.Command(os.Args[0], "-test.run", "^"+t.Name()+"$")
	child.Env = append(os.Environ(), held+"=y")
	out, err := child.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	name, err := bufio.NewReader(out).ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	name = strings.TrimSpace(name)
	if len(processes(t, name)) == 0 {
		t.Error("there is no lab to begin with")
	}
	if err := child.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = child.Wait()
	wait.Within(t, "the lab of a killed test gone", time.Minute, func() bool {
		_, err := os.Stat("/run/pim-lab/" + name)
		return os.IsNotExist(err) && len(processes(t, name)) == 0
	})
}
