package agent

import (
	"bufio"
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"os/exec"
	ossignal "os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"pim-ssh/pam/wire"
)

// callerEnv makes this test binary one caller of the agent: its value is "REAL EFFECTIVE", the uids it takes.
const callerEnv = "PIM_TEST_CALLER"

func TestMain(m *testing.M) {
	if uids := os.Getenv(callerEnv); uids != "" {
		if err := runCaller(uids); err != nil {
			fmt.Println("error", err)
			os.Exit(1)
		}
		return
	}
	if ossignal.Ignored(syscall.SIGHUP) { // nohup make test: no shell that these tests start could trap it
		ossignal.Notify(make(chan os.Signal, 1), syscall.SIGHUP)
	}
	os.Exit(m.Run())
}

// runCaller takes its uids as a setuid program has them, and then asks what its parent writes: lines of socket and
// question. It prints how many nanoseconds the answer took, and the answer. The last connection stays open: "line" and
// a question write to it, "hang up" closes it.
func runCaller(uids string) error {
	var real, effective int
	if _, err := fmt.Sscan(uids, &real, &effective); err != nil {
		return err
	}
	if err := syscall.Setreuid(real, effective); err != nil {
		return err
	}
	fmt.Println("ready")
	var line io.ReadWriteCloser
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		socket, question, _ := strings.Cut(lines.Text(), " ")
		q, err := hex.DecodeString(question)
		var answer []byte
		start := time.Now()
		switch {
		case socket == "hang":
			err = line.Close()
		case err != nil:
		case socket == "line":
			_, err = line.Write(q)
		default:
			if line != nil {
				_ = line.Close()
			}
			line, answer, err = askSocket(socket, q)
		}
		if err != nil {
			fmt.Println("error", err)
			continue
		}
		fmt.Println(time.Since(start).Nanoseconds(), hex.EncodeToString(answer))
	}
	return nil
}

// askSocket asks a question and returns the connection, still open, and the answer. It waits in the kernel, as the C
// module does: Go's runtime would wake a thread or two more.
func askSocket(socket string, question []byte) (io.ReadWriteCloser, []byte, error) {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, err
	}
	conn := os.NewFile(uintptr(fd), socket)
	if err := unix.Connect(fd, &unix.SockaddrUnix{Name: socket}); err != nil {
		return conn, nil, err
	}
	if _, err := conn.Write(question); err != nil {
		return conn, nil, err
	}
	answer, err := io.ReadAll(conn)
	return conn, answer, err
}

// callerProcess is a process that runs runCaller.
type callerProcess struct {
	t   testing.TB
	cmd *exec.Cmd
	in  io.Writer
	out *bufio.Reader

	took time.Duration // the last answer, seen from there
}

// newCaller starts a process with these uids; it ends with the test. The process starts in a later clock tick than
// everything that the test did before: the agent refuses a sudo that began in the tick in which rules changed, and
// lastChange may round that tick up.
func newCaller(t testing.TB, real, effective int) *callerProcess {
	t.Helper()
	called := ticksAfterBoot()
	waitFor(t, "a later clock tick", func() bool { return ticksAfterBoot() > called+1 })
	cmd := exec.Command("/proc/self/exe")
	cmd.Env = []string{callerEnv + "=" + strconv.Itoa(real) + " " + strconv.Itoa(effective)}
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	c := &callerProcess{t: t, cmd: cmd, in: in, out: bufio.NewReader(out)}
	if line := c.readLine(); line != "ready" {
		t.Fatalf("caller: %s", line)
	}
	return c
}

func (c *callerProcess) readLine() string {
	c.t.Helper()
	line, err := c.out.ReadString('\n')
	if err != nil {
		c.t.Fatalf("caller: %v", err)
	}
	return strings.TrimSpace(line)
}

// ask asks a question and returns the answer; no answer at all is a denial, as the C module reads it.
func (c *callerProcess) ask(socket string, q wire.Question) wire.Answer {
	c.t.Helper()
	data, err := wire.EncodeQuestion(q)
	if err != nil {
		c.t.Fatal(err)
	}
	if _, err := fmt.Fprintf(c.in, "%s %x\n", socket, data); err != nil {
		c.t.Fatal(err)
	}
	took, reply, _ := strings.Cut(c.readLine(), " ")
	if c.took, err = time.ParseDuration(took + "ns"); err != nil {
		return wire.Answer{}
	}
	data, err = hex.DecodeString(reply)
	if err != nil {
		return wire.Answer{}
	}
	answer, err := wire.DecodeAnswer(data)
	if err != nil {
		return wire.Answer{}
	}
	return answer
}

// beginSession writes on the caller's last connection that a session has begun.
func (c *callerProcess) beginSession(as string) { c.ask("line", &wire.Begun{User: as}) }

// closeConnection closes the caller's last connection.
func (c *callerProcess) closeConnection() {
	c.t.Helper()
	if _, err := fmt.Fprintln(c.in, "hang up"); err != nil {
		c.t.Fatal(err)
	}
	c.readLine()
}

// cgroups returns the cgroups of the process, as /proc shows them.
func (c *callerProcess) cgroups() string {
	c.t.Helper()
	data, err := os.ReadFile("/proc/" + strconv.Itoa(c.cmd.Process.Pid) + "/cgroup")
	if err != nil {
		return "gone"
	}
	return string(data)
}

func (c *callerProcess) isDead() bool { return c.cgroups() == "gone" || c.isZombie() }

func (c *callerProcess) isZombie() bool {
	data, err := os.ReadFile("/proc/" + strconv.Itoa(c.cmd.Process.Pid) + "/stat")
	return err != nil || strings.Contains(string(data), ") Z ")
}

// serving is an agent that answers on real sockets.
type serving struct {
	*Agent
	m               *machine
	pam, principals string
	asks            string
	stop            func() // ends the agent and gives its lock back
}

// serve starts the machine's agent for the length of the test.
func (m *machine) serve() *serving {
	m.t.Helper()
	return m.serveAgent(m.startAgent())
}

// serveAgent lets an agent answer on real sockets for the length of the test.
func (m *machine) serveAgent(a *Agent) *serving {
	m.t.Helper()
	dir, err := os.MkdirTemp("", "pim")
	if err != nil {
		m.t.Fatal(err)
	}
	m.t.Cleanup(func() { _ = os.RemoveAll(dir) })
	s := &serving{Agent: a, m: m, pam: filepath.Join(dir, "pam.sock"),
		principals: filepath.Join(dir, "principals.sock"), asks: filepath.Join(dir, "ask.sock")}
	sockets, err := ListenOwn(s.pam, s.principals, 0)
	if err != nil {
		m.t.Fatal(err)
	}
	if sockets.Asks, err = ListenAsks(s.asks); err != nil {
		m.t.Fatal(err)
	}
	if err := os.Chmod(dir, 0o755); err != nil { // as /run/pim-ssh is
		m.t.Fatal(err)
	}
	done := make(chan error, 1)
	ctx, stop := newContext(m.t)
	go func() { done <- a.Run(ctx, sockets) }()
	s.stop = sync.OnceFunc(func() {
		stop()
		if err := <-done; err != nil {
			m.t.Errorf("agent: %v", err)
		}
		_ = a.Close()
	})
	m.t.Cleanup(s.stop)
	return s
}

// settle waits until the loop has handled everything that the host got.
func (s *serving) settle() {
	s.m.t.Helper()
	ctx, cancel := context.WithTimeout(s.m.t.Context(), time.Minute)
	defer cancel()
	if s.awaitRound(ctx); ctx.Err() != nil {
		s.m.t.Fatalf("the loop goes through no whole round\n%s", s.m.log)
	}
}

// reloadSpool makes the agent read its spool, and waits until the loop has handled it.
func (s *serving) reloadSpool() {
	s.m.t.Helper()
	n := strings.Count(s.m.log.String(), `msg="spool read"`)
	s.Reload()
	waitFor(s.m.t, "the spool read", func() bool { return strings.Count(s.m.log.String(), `msg="spool read"`) > n })
	s.settle()
}
