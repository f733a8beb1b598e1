//go:build lab && platforms

package lab

import (
	"bufio"
	"encoding/base64"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
	"time"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// emulated is how long a step may take on a machine whose processor qemu emulates.
const emulated = 4 * time.Minute

// virtualMachine is a machine that `lab vm` has booted under qemu, with a root shell on its serial console.
type virtualMachine struct {
	dir      string
	terminal net.Conn
	screen   *bufio.Reader
}

// bootVirtual reboots a lab machine under qemu, and returns when root is logged in.
func bootVirtual(t testing.TB, l *labtest.Lab, machine string) *virtualMachine {
	t.Helper()
	l.KillMachine(t, machine)
	l.Do(t, "vm", machine)
	vm := &virtualMachine{dir: filepath.Join("/run/pim-lab", l.Name(), "machines", machine)}
	var err error
	if !wait.Poll(timeout, func() bool {
		vm.terminal, err = net.Dial("unix", filepath.Join(vm.dir, "terminal"))
		return err == nil
	}) {
		t.Fatalf("cannot connect to the serial console: %v\n%s", err, vm.read(t, "qemu"))
	}
	t.Cleanup(func() { vm.terminal.Close() })
	vm.screen = bufio.NewReader(vm.terminal)
	vm.awaitShell(t)
	return vm
}

// logInAgain exits root's shell, and waits for the automatic login that follows.
func (vm *virtualMachine) logInAgain(t testing.TB) {
	t.Helper()
	fmt.Fprintln(vm.terminal, "exit")
	vm.await(t, '\n', regexp.MustCompile(`automatic login`))
	vm.awaitShell(t)
}

func (vm *virtualMachine) awaitShell(t testing.TB) {
	t.Helper()
	vm.await(t, '#', regexp.MustCompile(`root@`))
	fmt.Fprintln(vm.terminal, "stty -echo -icanon; set +o emacs; echo ready$?%")
	vm.await(t, '%', regexp.MustCompile(`ready0%`))
}

// await reads the terminal in chunks that end with the byte end, until one matches want. It returns the submatches.
func (vm *virtualMachine) await(t testing.TB, end byte, want *regexp.Regexp) []string {
	t.Helper()
	if err := vm.terminal.SetDeadline(time.Now().Add(emulated)); err != nil {
		t.Fatal(err)
	}
	for {
		text, err := vm.screen.ReadString(end)
		if err != nil {
			t.Fatalf("the terminal does not show %s: %v\n%s\nconsole:\n%s", want, err, text, vm.read(t, "console"))
		}
		if match := want.FindStringSubmatch(text); match != nil {
			return match
		}
	}
}

var framedResult = regexp.MustCompile(`result (\d+) ([A-Za-z0-9+/=]*)%`)

// root runs a shell command as root on the serial console. Result.Out holds both stdout and stderr. The output is sent
// in base64, because wall writes to the same terminal.
func (vm *virtualMachine) root(t testing.TB, line string) labtest.Result {
	t.Helper()
	if err := vm.terminal.SetDeadline(time.Now().Add(emulated)); err != nil {
		t.Fatal(err)
	}
	fmt.Fprintf(vm.terminal, `out=$({ %s; } 2>&1 </dev/null); echo "result $? $(printf %%s "$out" | base64 -w0)%%"`+"\n", line)
	match := vm.await(t, '%', framedResult)
	code, _ := strconv.Atoi(match[1]) // the pattern matches only digits
	out, err := base64.StdEncoding.DecodeString(match[2])
	if err != nil {
		t.Fatal(err)
	}
	return labtest.Result{Out: string(out), Code: code}
}

// read returns a log file of the virtual machine: "console" has the kernel's messages, and "qemu" has qemu's.
func (vm *virtualMachine) read(t testing.TB, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(vm.dir, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
