package scripts

import (
	"bytes"
	"encoding/json/v2"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/commands"
	"pim-ssh/cmd/pim-ssh/test/clitest"
	"pim-ssh/packaging/test/ports"
	"pim-ssh/packaging/test/testcache"
)

func TestMain(m *testing.M) {
	testscript.Main(cleanup{m}, map[string]func(){
		"pim-ssh": func() { os.Exit(commands.Run(clitest.LoopbackEnv(), os.Args[1:])) },
		"panics":  func() { panic("on purpose") },
	})
}

// cleanup runs the tests, and then removes the directory in which pim-brokerd was built.
type cleanup struct{ m *testing.M }

func (s cleanup) Run() int {
	defer func() { os.RemoveAll(brokerdDir) }()
	brokertest.RaiseParallelism()
	return s.m.Run()
}

// brokerdDir is the directory in which pim-brokerd is built. It is "" until a test needs the program.
var brokerdDir string

// brokerd builds the real pim-brokerd once. It adds one file to the program, so that scripts notice its panics.
var brokerd = sync.OnceValues(func() (program string, err error) {
	if brokerdDir, err = os.MkdirTemp("", "pim-brokerd"); err != nil {
		return "", err
	}
	program = filepath.Join(brokerdDir, "pim-brokerd")
	source, err := os.ReadFile("crashlog_helpers_test.go")
	if err != nil {
		return "", err
	}
	added := filepath.Join(brokerdDir, "crashlog.go")
	if err := os.WriteFile(added, bytes.Replace(source, []byte("package scripts"), []byte("package main"), 1), 0o600); err != nil {
		return "", err
	}
	build := testcache.Build{Overlay: map[string]string{"../../../pim-brokerd/crashlog.go": added}}
	return program, build.Compile(program, "pim-ssh/cmd/pim-brokerd")
})

func TestScripts(t *testing.T) { runScripts(t, scriptsThatNeed(t, "")) }

// needsLine matches a script's "# needs: TAG" line, which works like a build tag.
var needsLine = regexp.MustCompile(`(?m)^# needs: (.*)`)

// scriptsThatNeed returns the scripts with the line "# needs: TAG", or for "" those without such a line.
func scriptsThatNeed(t *testing.T, tag string) (paths []string) {
	t.Helper()
	all, err := filepath.Glob("testdata/*/*.txtar")
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range all {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		needs := ""
		if line := needsLine.FindSubmatch(text); line != nil {
			needs = string(line[1])
		}
		if !slices.Contains([]string{"", "root", "slow"}, needs) {
			t.Fatalf("%s needs %q, so no target runs it: write root or slow", path, needs)
		}
		if needs == tag {
			paths = append(paths, path)
		}
	}
	return paths
}

// runScripts runs scripts against real brokers and real ssh-agents on this machine.
func runScripts(t *testing.T, files []string) {
	t.Parallel()
	testscript.Run(t, testscript.Params{
		Files: files,
		Setup: func(env *testscript.Env) error {
			if err := failOnPanic(env); err != nil {
				return err
			}
			s := &script{t: t, work: env.WorkDir, users: map[string]*scriptUser{},
				hosts: map[statement.HostName]*scriptHost{}, keys: filepath.Join(env.WorkDir, "dev", "keys")}
			env.Values[scriptKey{}] = s
			env.Defer(s.stop)
			here, err := os.Getwd()
			env.Setenv("MANUAL", filepath.Join(here, "../../../../packaging/doc"))
			env.Setenv("POLICY_VERSION", strconv.Itoa(policy.Version))
			env.Setenv("RULES", strconv.Itoa(event.Rules))
			env.Setenv("NEXT_RULES", strconv.Itoa(event.Rules+1))
			env.Setenv("TESTDATA", filepath.Join(here, "testdata"))
			return err
		},
		Cmds: scriptCommands,
	})
}

// scriptCommands are the commands that a script can use in addition to testscript's own. The comment of each function
// gives the command's usage.
var scriptCommands = map[string]func(*testscript.TestScript, bool, []string){
	"agekey":           ageKey,
	"answer":           withScript((*script).answerWeb),
	"approvefirst":     withScript((*script).approveFirst),
	"as":               withScript((*script).as),
	"broker":           withScript((*script).broker),
	"browse":           browse,
	"confirmcode":      withScript((*script).confirmCode),
	"custodiansshd":    withScript((*script).custodianSSHD),
	"dialog":           withScript((*script).dialog),
	"dropchunk":        withScript((*script).dropChunk),
	"enrol":            withScript((*script).enrol),
	"enrolfleet":       withScript((*script).enrolFleet),
	"enroltokens":      withScript((*script).enrolTokens),
	"enroltotp":        withScript((*script).enrolTOTP),
	"eventually":       eventually,
	"exits":            exits,
	"firstline":        firstLine,
	"followlink":       followLink,
	"forgetremovals":   forgetRemovals,
	"gpgagent":         withScript((*script).gpgAgent),
	"hook":             withScript((*script).hook),
	"host":             withScript((*script).followingHost),
	"hostjoin":         withScript((*script).hostJoin),
	"id":               firstID,
	"interrupt":        interrupt,
	"keyfile":          withScript((*script).keyfile),
	"leftbehind":       withScript((*script).leftBehind),
	"newhostkey":       withScript((*script).newHostKey),
	"nextsecond":       nextSecond,
	"olddeployment":    withScript((*script).oldDeployment),
	"oldrules":         withScript((*script).oldRules),
	"passkey":          withScript((*script).passkey),
	"port":             port,
	"provider":         withScript((*script).provider),
	"providertable":    withScript((*script).providerTable),
	"proxy":            withScript((*script).proxy),
	"rancommand":       withScript((*script).ranCommand),
	"reply":            withScript((*script).reply),
	"replyafter":       withScript((*script).replyAfter),
	"report":           withScript((*script).report),
	"reportdrill":      withScript((*script).reportDrill),
	"reportenforcing":  withScript((*script).reportEnforcing),
	"reportobserving":  withScript((*script).reportObserving),
	"reportoldrelease": withScript((*script).reportOldRelease),
	"reportrefusing":   withScript((*script).reportRefusing),
	"revise":           withScript((*script).revise),
	"screen":           withScript((*script).screen),
	"securitykey":      withScript((*script).securityKey),
	"session":          withScript((*script).session),
	"settokenaddress":  withScript((*script).setTokenAddress),
	"shortpaths":       withScript((*script).shortPaths),
	"sshd":             withScript((*script).sshd),
	"submit":           submit,
	"sudorequest":      withScript((*script).sudoRequest),
	"totpcode":         withScript((*script).totpCode),
	"usegrant":         withScript((*script).useGrant),
	"waitexpired":      waitExpired,
	"wanttouches":      withScript((*script).wantTouches),
	"web":              withScript((*script).web),
}

type scriptKey struct{}

// script holds the state of one script: its users, its hosts, and the servers that it has started.
type script struct {
	touches atomic.Int32 // signatures made by the key of the last securitykey command

	work        string
	shortWork   string // a symlink to work, or ""
	keys        string // the directory with each user's private key
	users       map[string]*scriptUser
	hosts       map[statement.HostName]*scriptHost
	stops       []func()
	dev         *exec.Cmd
	totpSecrets map[string][]byte // each user's TOTP secret
	t           *testing.T

	providers providers
	following followingHost

	keyboard *os.File // the terminal of pim-ssh web
	answered int      // how many prompts of pim-ssh web have been answered
}

type scriptUser struct{ socket string }

// withScript turns a method of script into a testscript command.
func withScript(do func(*script, *testscript.TestScript, bool, []string)) func(*testscript.TestScript, bool, []string) {
	return func(ts *testscript.TestScript, neg bool, args []string) {
		do(ts.Value(scriptKey{}).(*script), ts, neg, args)
	}
}

// stop stops everything that the script started, in reverse order.
func (s *script) stop() {
	for i := len(s.stops) - 1; i >= 0; i-- {
		s.stops[i]()
	}
}

// keyfile implements "keyfile USER...". It generates a key for each user in $KEYS, and sets $KEY_USER to the public key.
// It is for scripts that start no broker.
func (s *script) keyfile(ts *testscript.TestScript, _ bool, args []string) {
	ts.Check(os.MkdirAll(s.keys, 0o700))
	for _, person := range args {
		ts.Check(exec.Command("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", person, "-f",
			filepath.Join(s.keys, person)).Run())
		public, err := os.ReadFile(filepath.Join(s.keys, person+".pub"))
		ts.Check(err)
		ts.Setenv("KEY_"+person, strings.TrimSpace(string(public)))
	}
	ts.Setenv("KEYS", s.keys)
}

// as implements "as USER [-]". The commands that follow run as that user, with the user's own directories and an
// ssh-agent that holds their key. On first use, the user joins the deployment if there is one. With "-", the user gets no
// ssh-agent and does not join.
func (s *script) as(ts *testscript.TestScript, _ bool, args []string) {
	person := args[0]
	dir := filepath.Join(s.work, person)
	for _, sub := range []string{"home", "run"} {
		ts.Check(os.MkdirAll(filepath.Join(dir, sub), 0o700))
	}
	for key, value := range clitest.UserEnvironment(dir) {
		ts.Setenv(key, value)
	}
	s.shortenRuntimeDir(ts)
	if len(args) > 1 {
		ts.Setenv("SSH_AUTH_SOCK", "")
		return
	}
	u, isKnown := s.users[person]
	if !isKnown {
		u = &scriptUser{socket: s.sshAgent(ts, person)}
		s.users[person] = u
	}
	ts.Setenv("SSH_AUTH_SOCK", u.socket)
	if chain := filepath.Join(s.work, "dev", "chain"); !isKnown && clitest.Exists(chain) {
		ts.Check(ts.Exec("pim-ssh", "login", "--no-sso", chain))
	}
}

func (s *script) sshAgent(ts *testscript.TestScript, person string) string {
	data, err := os.ReadFile(filepath.Join(s.keys, person))
	ts.Check(err)
	parsed, err := statement.ParsePrivateKey(data)
	ts.Check(err)
	dir, err := os.MkdirTemp("", "pim-agent")
	ts.Check(err)
	socket, stop, err := clitest.RunSSHAgent(dir, parsed)
	ts.Check(err)
	s.stops = append(s.stops, func() {
		stop()
		os.RemoveAll(dir)
	})
	return socket
}

// broker implements the command "broker", which controls a deployment with one broker (pim-brokerd dev):
//
//	broker          starts the broker, or restarts it after stop, and sets $BROKERD, $CHAIN, $DEV and $KEYS
//	broker stop     stops it
//	broker pause    suspends it, so that connections succeed but get no response
//	broker resume   lets it continue
func (s *script) broker(ts *testscript.TestScript, _ bool, args []string) {
	if signal, is := map[string]syscall.Signal{"pause": syscall.SIGSTOP,
		"resume": syscall.SIGCONT}[strings.Join(args, " ")]; is {
		ts.Check(s.dev.Process.Signal(signal))
		return
	}
	if len(args) > 0 && args[0] == "stop" {
		s.dev.Process.Signal(syscall.SIGTERM)
		s.dev.Wait()
		return
	}
	program, err := brokerd()
	ts.Check(err)
	ts.Setenv("BROKERD", program)
	dir := filepath.Join(s.work, "dev")
	ts.Check(os.MkdirAll(dir, 0o700))
	os.Remove(filepath.Join(dir, "ready"))
	// Only the first start uses this port. A restart takes the address from the signed policy.
	listen, err := ports.Reserve()
	ts.Check(err)
	var output bytes.Buffer
	s.dev = exec.Command(program, "dev", "--dir", dir, "--listen", "127.0.0.1:"+listen)
	s.dev.Env = append(os.Environ(), crashLogVariable+"="+ts.Getenv(crashLogVariable))
	s.dev.Stdout = &output
	s.dev.Stderr = &output
	ts.Check(s.dev.Start())
	dev := s.dev
	s.stops = append(s.stops, func() {
		dev.Process.Kill()
		dev.Wait()
	})
	if err := clitest.WaitFor(func() bool { return clitest.Exists(filepath.Join(dir, "ready")) }); err != nil {
		s.stop()
		ts.Fatalf("pim-brokerd dev: %v\n%s", err, output.String())
	}
	ts.Setenv("KEYS", s.keys)
	ts.Setenv("CHAIN", filepath.Join(dir, "chain"))
	ts.Setenv("DEV", dir)
}

// exits implements "exits CODE COMMAND...". It runs a command and checks its exit code.
func exits(ts *testscript.TestScript, _ bool, args []string) {
	want, err := strconv.Atoi(args[0])
	ts.Check(err)
	err = ts.Exec(args[1], args[2:]...)
	var ended *exec.ExitError
	got := 0
	if errors.As(err, &ended) {
		got = ended.ExitCode()
	} else {
		ts.Check(err)
	}
	if got != want {
		ts.Fatalf("exit %d, want %d", got, want)
	}
}

// eventually implements "eventually TEXT COMMAND...". It repeats a command until it succeeds or gives an incomplete
// answer, and its stdout contains TEXT.
func eventually(ts *testscript.TestScript, _ bool, args []string) {
	err := clitest.WaitFor(func() bool {
		err := ts.Exec(args[1], args[2:]...)
		ended, _ := errors.AsType[*exec.ExitError](err)
		hasAnswered := err == nil || (ended != nil && ended.ExitCode() == 8)
		return hasAnswered && strings.Contains(ts.ReadFile("stdout"), args[0])
	})
	if err != nil {
		ts.Fatalf("%v never printed %q: %v", args[1:], args[0], err)
	}
}

// firstLine implements "firstline VARIABLE [FILE]". It sets VARIABLE to the first line of FILE, or of the last stdout.
func firstLine(ts *testscript.TestScript, _ bool, args []string) {
	from := "stdout"
	if len(args) > 1 {
		from = args[1]
	}
	line, _, _ := strings.Cut(ts.ReadFile(from), "\n")
	ts.Setenv(args[0], line)
}

var anyID = regexp.MustCompile(`[rg]-[a-z2-7]{26}`)

// firstID implements "id VARIABLE FILE". It sets VARIABLE to the first request or grant ID in FILE.
func firstID(ts *testscript.TestScript, _ bool, args []string) {
	found := anyID.FindString(ts.ReadFile(args[1]))
	if found == "" {
		ts.Fatalf("no id in %s", args[1])
	}
	ts.Setenv(args[0], found)
}

// interrupt implements "interrupt". It sends SIGINT to every program that the script is running in the background.
func interrupt(ts *testscript.TestScript, _ bool, _ []string) {
	for _, cmd := range ts.BackgroundCmds() {
		ts.Check(cmd.Process.Signal(os.Interrupt))
	}
}

// port implements "port VARIABLE". It sets VARIABLE to a free TCP port.
func port(ts *testscript.TestScript, _ bool, args []string) {
	free, err := ports.Reserve()
	ts.Check(err)
	ts.Setenv(args[0], free)
}

// waitExpired implements "waitexpired ID". It waits until the window of a grant has ended. ID names the grant or its
// request.
func waitExpired(ts *testscript.TestScript, _ bool, args []string) {
	ts.Check(ts.Exec("pim-ssh", "show", "g-"+args[0][2:], "--json"))
	var grant struct {
		Until time.Time `json:"until"`
	}
	ts.Check(json.Unmarshal([]byte(ts.ReadFile("stdout")), &grant))
	ts.Check(clitest.WaitFor(func() bool { return time.Now().After(grant.Until) }))
}

// nextSecond implements "nextsecond". It waits for the next whole second. Signed messages are dated in seconds, so the
// next message is then newer than all earlier ones.
func nextSecond(ts *testscript.TestScript, _ bool, _ []string) {
	now := time.Now().Unix()
	ts.Check(clitest.WaitFor(func() bool { return time.Now().Unix() > now }))
}
