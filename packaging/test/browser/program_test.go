//go:build browser

package browser

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"pim-ssh/packaging/test/browser/browsertest"
	"pim-ssh/packaging/test/testcache"
	"pim-ssh/packaging/test/wait"
)

// programs is the directory that holds the compiled pim-ssh and pim-brokerd.
var programs string

func TestMain(m *testing.M) {
	var err error
	if programs, err = testcache.Programs(); err != nil {
		panic(err)
	}
	m.Run()
}

func command(name string, args ...string) *exec.Cmd {
	return exec.Command(filepath.Join(programs, name), args...)
}

// A program is a child process whose output goes to a file. It is killed when the test ends.
type program struct {
	t     testing.TB
	cmd   *exec.Cmd
	input io.Writer
	log   string
}

func start(t testing.TB, cmd *exec.Cmd) *program {
	t.Helper()
	log, err := os.CreateTemp(t.TempDir(), "output")
	must(t, err)
	defer log.Close()
	cmd.Stdout = log
	cmd.Stderr = log
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	input, err := cmd.StdinPipe()
	must(t, err)
	must(t, cmd.Start())
	p := &program{t, cmd, input, log.Name()}
	t.Cleanup(p.kill)
	return p
}

func (p *program) kill() {
	p.cmd.Process.Kill()
	p.cmd.Wait()
}

func (p *program) output() string {
	text, err := os.ReadFile(p.log)
	must(p.t, err)
	return string(text)
}

func (p *program) await(what string, holds func() bool) {
	p.t.Helper()
	if !wait.Poll(time.Minute, holds) {
		p.t.Fatalf("%s: waiting for %s:\n%s", p.cmd, what, p.output())
	}
}

// find waits until the output matches a pattern, and returns the match.
func (p *program) find(pattern string) (match string) {
	p.t.Helper()
	p.await(pattern, func() bool {
		match = regexp.MustCompile(pattern).FindString(p.output())
		return match != ""
	})
	return strings.TrimSpace(match)
}

// webUI is a `pim-ssh web` process that bob runs in a terminal.
type webUI struct {
	*program
	address  string // the base URL, including the secret path and a trailing slash
	answered int
}

// join runs `pim-ssh login` for bob in a new home directory, and returns the environment for his further commands.
func (d *deployment) join() []string {
	d.T.Helper()
	home := d.T.TempDir()
	join := command("pim-ssh", "login", "--no-sso", d.path("chain"), "--person", "bob", "--key", d.writeKey("bob.key", d.PrivateKeys["bob"]))
	join.Env = []string{"HOME=" + home, "XDG_RUNTIME_DIR=" + home, "PATH=" + programs, "TZ=UTC"}
	must(d.T, os.Chmod(home, 0o700))
	if out, err := join.CombinedOutput(); err != nil {
		d.T.Fatalf("join: %v\n%s", err, out)
	}
	return join.Env
}

func (d *deployment) startWeb() *webUI {
	d.T.Helper()
	// Run it under script(1), which gives it a terminal.
	web := exec.Command("script", "-qfec", "exec pim-ssh web --no-browser --identity recordings.key", "/dev/null")
	web.Dir = d.dir
	web.Env = d.join()
	p := start(d.T, web)
	return &webUI{program: p, address: p.find(`http://\S+/\w+/`)}
}

// confirm waits for the next confirmation prompt in the terminal, and answers yes.
func (p *webUI) confirm() {
	p.t.Helper()
	p.await("a question", func() bool { return strings.Count(p.output(), "[y/N]") > p.answered })
	p.answered++
	_, err := io.WriteString(p.input, "y\n")
	must(p.t, err)
}

// startMobileServer starts the mobile approval server, and returns a tab that simulates bob's phone at its login page.
func (d *deployment) startMobileServer() *browsertest.Tab {
	d.T.Helper()
	certificate, key := browsertest.Certificate(d.T, mobileHost)
	config := d.write("page.yaml", fmt.Appendf(nil, "listen: %s:8443\ncertificate: %s\nkey: %s\nchain: %s\nstate: %s\n",
		d.address, d.write("page.crt", certificate), d.write("page.key", key), d.path("chain"), d.path("page")))
	start(d.T, command("pim-ssh", "web", "mobile", "--config", config)).find("serving")
	phone := browsertest.Start(d.T, browsertest.Name{Host: mobileHost, Address: d.address}).Phone(d.T, d.passkey)
	phone.Open(mobileOrigin)
	return phone
}

// logIn logs in to the mobile approval server with the tab's passkey. The first login on a phone takes two taps, of which
// the first identifies the user.
func logIn(phone *browsertest.Tab) {
	phone.Click("#sign-in")
	phone.WaitText("Tap once more")
	phone.Wait(`!document.querySelector("[aria-busy]")`)
	phone.Click("#sign-in")
	phone.Wait(`document.querySelector("#sign-out")`)
}

// invite runs `pim-ssh account passkey add` as bob, and returns the enrolment link. The mobile approval server's host name does
// not resolve, so the command reaches it through a local proxy.
func (d *deployment) invite() string {
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		page, err := net.Dial("tcp", d.address+":8443")
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadGateway)
			return
		}
		defer page.Close()
		caller, _, _ := w.(http.Hijacker).Hijack()
		defer caller.Close()
		io.WriteString(caller, "HTTP/1.1 200 OK\r\n\r\n")
		go io.Copy(page, caller)
		io.Copy(caller, page)
	}))
	d.T.Cleanup(proxy.Close)
	cmd := command("pim-ssh", "--no-input", "account", "passkey", "add")
	cmd.Env = append(d.join(), "HTTPS_PROXY="+proxy.URL, "SSL_CERT_FILE="+d.path("page.crt"))
	return start(d.T, cmd).find(`https://\S+/enrol/[\w-]+\s`)
}
