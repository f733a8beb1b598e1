//go:build root

package inprocess

import (
	"crypto/rand"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/protocol/invite"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/commands"
	"pim-ssh/cmd/pim-ssh/test/clitest"
)

func TestRootWritesNothingInAnotherUsersHome(t *testing.T) {
	original := atomicfile.Created
	defer func() { atomicfile.Created = original }()
	s := &clitest.User{T: t, Dir: t.TempDir()}
	home := t.TempDir()
	if err := os.Chown(home, 54321, 54321); err != nil {
		t.Fatal(err)
	}
	variables := map[string]string{"HOME": home, "SUDO_UID": "54321", "XDG_RUNTIME_DIR": t.TempDir()}
	isRefused := func(command string) bool {
		out := s.OutputFile()
		defer out.Close()
		commands.Run(&cli.Env{Stdout: out, Stderr: out, Now: time.Now, Random: rand.Reader,
			Getenv: func(name string) string { return variables[name] }}, strings.Fields(command))
		return strings.Contains(s.ReadAndRemove(out), "you are root, but HOME is")
	}
	broker := httptest.NewServer(nil) // no command gets far enough to call it
	defer broker.Close()
	line := func(kind invite.Kind) string {
		l, err := invite.New(kind, broker.Listener.Addr().String(), statement.HashOf(nil), statement.TimeOf(time.Now().Add(time.Hour)))
		if err != nil {
			t.Fatal(err)
		}
		return l.Text()
	}
	for _, command := range []string{"init " + line(invite.Broker), "login " + line(invite.User), "login --no-sso " + os.DevNull,
		"login --setup --no-sso", "login --remove", "account logout", "status", "access ssh db1"} {
		if !isRefused(command) {
			t.Errorf("%s is not refused", command)
		}
		if made, _ := os.ReadDir(home); len(made) > 0 {
			t.Fatalf("%s created %v", command, made)
		}
	}
	if isRefused("policy check ../../packaging/examples/policy.yaml") {
		t.Error("a command that needs no home is refused")
	}
	if err := os.MkdirAll(home+"/.local/state/pim-ssh-staging", 0o700); err != nil {
		t.Fatal(err)
	}
	owner := &cli.Env{UID: 54321, Getenv: func(name string) string { return variables[name] }}
	if found := owner.Profiles(); len(found) != 1 {
		t.Errorf("the home's owner has the profiles %v", found)
	}
	variables["XDG_STATE_HOME"] = t.TempDir()
	variables["XDG_CONFIG_HOME"] = t.TempDir()
	if isRefused("status") {
		t.Error("root's own directories are refused")
	}
	delete(variables, "XDG_STATE_HOME")
	variables["CI"] = "true"
	if isRefused("status") {
		t.Error("a CI job is refused")
	}
	variables = map[string]string{"HOME": home, "XDG_RUNTIME_DIR": t.TempDir()}
	if isRefused("status") {
		t.Error("a directory that is mounted into a container is refused")
	}
}
