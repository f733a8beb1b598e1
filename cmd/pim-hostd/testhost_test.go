//go:build root

package main

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"
	"golang.org/x/sys/unix"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/internal/program"
	"pim-ssh/pam/enforce"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/hosttest/mounttest"
	"pim-ssh/pam/storage"
)

// testHost is a nearly empty machine called vm1 in a mount namespace: its /etc, /var and /run are in memory, and the
// root file system is read-only. Scripts stand in for systemctl, systemd-run, sshd and pam-auth-update. Without systemd
// and sshd, enforce always ends with an error here; the lab tests its success.
type testHost struct {
	*brokertest.Pools
	t       *testing.T
	printed strings.Builder
	module  string // the path of pam_pim.so
}

const (
	toolDir   = "/run/tools"
	callsFile = "/run/calls"
)

// newTestHost reruns the calling test in a mount namespace. It returns nil in the outer test, which must then return at
// once.
func newTestHost(t *testing.T) *testHost {
	t.Helper()
	if !mounttest.InNamespace(t) {
		return nil
	}
	h := &testHost{t: t}
	h.must(unix.MountSetattr(unix.AT_FDCWD, "/", 0, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY}))
	runtime.LockOSThread() // the new hostname applies only to this thread
	h.must(unix.Unshare(unix.CLONE_NEWUTS))
	h.must(unix.Sethostname([]byte("vm1")))
	t.Setenv("PATH", toolDir+":/usr/bin:/bin")
	t.Setenv("TMPDIR", "/run")
	platform = configfiles.Debian()
	platform.Programs.Systemctl = toolDir + "/systemctl"
	platform.Programs.SystemdRun = toolDir + "/systemd-run"
	platform.SSH.Program = toolDir + "/sshd"
	stdout = &program.Output{To: &h.printed}
	for _, dir := range []string{"/etc", "/var", "/run"} {
		h.must(unix.Mount("tmpfs", dir, "tmpfs", 0, "mode=755"))
	}
	h.Pools = brokertest.NewWithPools(t, nil)
	h.must(os.Mkdir(runDir, 0o755))
	h.write("/etc/passwd", "root:x:0:0::/:/bin/sh\n")
	h.write("/etc/group", "root:x:0:\n")
	h.write("/etc/nsswitch.conf", "passwd: files\ngroup: files\nhosts: files\n")
	h.write("/etc/machine-id", "0123456789abcdef0123456789abcdef\n")
	h.write("/etc/ssh/key", "a private key")
	h.write("/etc/ssh/key.pub", string(ssh.MarshalAuthorizedKey(brokertest.Key(t).PublicKey())))
	platform.PAM.ProfileDir = "/etc/pam-configs"
	h.write("/etc/pam-configs/"+platform.PAM.ObserveProfile, "")
	h.tool("systemctl", "")
	h.tool("systemd-run", "")
	h.tool("sshd", "echo hostkey /etc/ssh/key")
	h.tool("ssh-keygen", "exit 1")
	h.tool(platform.PAM.Tool, "")
	h.installModule()
	return h
}

// installModule leaves libpam only pam_permit.so and pam_deny.so, and a copy of the first as our module.
func (h *testHost) installModule() {
	permits, err := filepath.Glob(platform.PAM.ModuleDir + "/pam_permit.so")
	h.must(err)
	dir := filepath.Dir(permits[0])
	permit, errPermit := os.ReadFile(dir + "/pam_permit.so")
	deny, errDeny := os.ReadFile(dir + "/pam_deny.so")
	h.must(errors.Join(errPermit, errDeny, unix.Mount("tmpfs", dir, "tmpfs", 0, "mode=755")))
	h.module = dir + "/pam_pim.so"
	h.write(h.module, string(permit))
	h.write(dir+"/pam_permit.so", string(permit))
	h.write(dir+"/pam_deny.so", string(deny))
}

func (h *testHost) must(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatal(err)
	}
}

// want checks that err contains the text says, or that err is nil if says is "".
func (h *testHost) want(err error, says string) {
	h.t.Helper()
	if (err == nil) != (says == "") || (err != nil && !strings.Contains(err.Error(), says)) {
		h.t.Fatalf("got %v, want %q", err, says)
	}
}

func (h *testHost) write(path, text string) {
	h.t.Helper()
	h.must(errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o755)))
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// tool installs a shell script as a tool. Its calls are logged for the method calls.
func (h *testHost) tool(name, script string) {
	h.t.Helper()
	h.write(toolDir+"/"+name, "#!/bin/sh\necho "+name+` "$@" >>`+callsFile+"\n"+script+"\n")
}

// calls returns the command lines of the tools that ran since it was last called.
func (h *testHost) calls() string {
	calls, _ := os.ReadFile(callsFile) // the file is missing if no tool has run
	h.must(os.RemoveAll(callsFile))
	return string(calls)
}

// output returns what was printed on stdout since it was last called.
func (h *testHost) output() string {
	defer h.printed.Reset()
	return h.printed.String()
}

func (h *testHost) agentDir() *storage.AgentDir {
	h.t.Helper()
	agentDir, err := openAgentDir(program.NewLog())
	h.must(err)
	return agentDir
}

// token returns a token for a host with the label tier=db.
func (h *testHost) token(name statement.HostName, edit func(*statement.HostToken)) brokertest.TokenFile {
	return h.HostTokenBy("dave", h.Keys["dave"], name, map[string]string{"tier": "db"}, edit)
}

func (h *testHost) enrol(token brokertest.TokenFile) error {
	h.write("/run/token", string(token.File(h.t)))
	return enrol("/run/token", statement.Ed25519)
}

// confirm writes the files that the agent writes once a broker has accepted the host.
func (h *testHost) confirm() {
	h.write(agentDirPath+"/"+storage.EnrolledFile, "")
	h.write(agentDirPath+"/"+storage.ContactFile, "")
}

func (h *testHost) revise(change func(*policy.Document)) {
	h.AdoptPolicy(h.SignPolicy(h.NextPolicy(change), "dave"))
}

func (h *testHost) setEnforcing(enforcing bool) {
	h.must(os.RemoveAll(enforcingDir))
	if enforcing {
		h.must(os.MkdirAll(enforcingDir, 0o755))
	}
}

func (h *testHost) wantEnforcing(want bool) {
	h.t.Helper()
	if enforce.Enforcing() != want {
		h.t.Fatalf("the host enforces: %t, want %t", !want, want)
	}
}

// block puts a directory where a file is expected, until the returned function is called.
func (h *testHost) block(path string) (unblock func()) {
	h.must(os.RemoveAll(path))
	h.must(os.MkdirAll(path+"/x", 0o755))
	return func() { h.must(os.RemoveAll(path)) }
}
