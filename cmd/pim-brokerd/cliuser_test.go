package main

import (
	"encoding/pem"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
	"pim-ssh/packaging/test/testcache"
)

// cli returns the path of the real pim-ssh.
func cli(t testing.TB) string {
	t.Helper()
	dir, err := testcache.Programs()
	if err != nil {
		t.Fatal(err)
	}
	return filepath.Join(dir, "pim-ssh")
}

// cliUser is a user who runs the real pim-ssh, with separate home, configuration and state directories.
type cliUser struct {
	t   testing.TB
	dir string
	cli string
}

func (r *testCluster) joinedUser(person statement.Person) *cliUser {
	r.t.Helper()
	return r.joinedUserWith(cli(r.t), r.deployment.Chain, person)
}

// joinedUserWith returns a user who has joined with a given build of pim-ssh and signed policy file.
func (r *testCluster) joinedUserWith(program string, chain policy.Chain, person statement.Person) *cliUser {
	r.t.Helper()
	d := &cliUser{r.t, r.t.TempDir(), program}
	block, err := ssh.MarshalPrivateKey(r.deployment.PrivateKeys[person], "")
	r.must(err)
	key := write(r.t, d.dir, "key", string(pem.EncodeToMemory(block)))
	if _, talk, code := d.run("login", "--no-sso", r.chainFile(d.dir, chain), "--person", string(person), "--key",
		key); code != 0 {
		r.t.Fatalf("%s cannot join:\n%s", person, talk)
	}
	return d
}

// command returns a command that runs a program with the user's directories.
func (d *cliUser) command(program string, words ...string) *exec.Cmd {
	cmd := exec.CommandContext(d.t.Context(), program, words...)
	cmd.Dir = d.dir
	cmd.Env = append(os.Environ(), "HOME="+d.dir, "XDG_CONFIG_HOME="+d.dir+"/config", "XDG_STATE_HOME="+d.dir+"/state",
		"XDG_RUNTIME_DIR="+d.dir, "SSH_AUTH_SOCK=", "PIM_SSH_BROKER=")
	return cmd
}

func (d *cliUser) run(words ...string) (out, talk string, code int) {
	d.t.Helper()
	cmd := d.command(d.cli, words...)
	var said, told strings.Builder
	cmd.Stdout = &said
	cmd.Stderr = &told
	_ = cmd.Run() // the caller checks the exit code
	return said.String(), told.String(), cmd.ProcessState.ExitCode()
}

// mustRun runs pim-ssh, and returns its standard output followed by its standard error. The test fails unless it exits
// with code.
func (d *cliUser) mustRun(code int, words ...string) string {
	d.t.Helper()
	out, talk, got := d.run(words...)
	if got != code {
		d.t.Fatalf("pim-ssh %v: exit %d, want %d\n%s%s", words, got, code, out, talk)
	}
	return out + talk
}

func (d *cliUser) file(name string) string { return filepath.Join(d.dir, name) }

// ageKey generates a key as age-keygen does. It returns the path of the private key's file, and the public key.
func (d *cliUser) ageKey() (file, public string) {
	d.t.Helper()
	key, err := signtest.NewAgeIdentity()
	if err != nil {
		d.t.Fatal(err)
	}
	return write(d.t, d.dir, "age.key", key.String()+"\n"), key.Recipient().String()
}

func (d *cliUser) stateDir() string { return d.file("state/pim-ssh") }

// says runs pim-ssh and returns its output. The test fails unless it exits with code and the output matches pattern.
func (d *cliUser) says(code int, pattern string, words ...string) string {
	d.t.Helper()
	out := d.mustRun(code, words...)
	if !regexp.MustCompile(pattern).MatchString(out) {
		d.t.Errorf("pim-ssh %v does not say %s:\n%.3000s", words, pattern, out)
	}
	return out
}

var requestID = regexp.MustCompile(`r-[a-z2-7]{26}`)
