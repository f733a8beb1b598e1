//go:build root

package hostkeys

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/system"
	"pim-ssh/pam/system/filewatch"
	"pim-ssh/pam/system/sshd"
)

// TestHostKeysFollowSSHDConfigThroughKeyRotation rotates the host keys as an administrator does.
func TestHostKeysFollowSSHDConfigThroughKeyRotation(t *testing.T) {
	dir := t.TempDir()
	config := filepath.Join(dir, "sshd_config")
	write := func(lines ...string) {
		t.Helper()
		if err := os.WriteFile(config, []byte(strings.Join(lines, "\n")+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	generate := func(kind, name string) statement.Key {
		t.Helper()
		path := filepath.Join(dir, name)
		_ = os.Remove(path)
		if out, err := exec.Command("ssh-keygen", "-q", "-t", kind, "-N", "", "-f", path).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		public, err := os.ReadFile(path + ".pub")
		if err != nil {
			t.Fatal(err)
		}
		words := strings.Fields(string(public))
		return statement.Key(words[0] + " " + words[1])
	}
	keys := Reader{Server: sshd.Server{SSH: configfiles.Debian().SSH, Args: []string{"-f", config}},
		Watch: new(filewatch.Watch)}
	wants := func(step string, want ...statement.Key) {
		t.Helper()
		slices.Sort(want)
		for range 4 { // by then it relies on its Watch
			if got, err := keys.Read(t.Context()); err != nil || !slices.Equal(got, want) {
				t.Errorf("%s: %v, %v; want %v", step, got, err, want)
			}
		}
	}
	first := generate("ed25519", "first")
	ecdsa := generate("ecdsa", "ssh_host_ecdsa_key")
	write("HostKey "+dir+"/first", "HostKey "+dir+"/ssh_host_ecdsa_key", "Match User postgres", "  PermitTTY no")
	wants("as installed", first, ecdsa)
	second := generate("ed25519", "second")
	wants("a key that no line names", first, ecdsa)
	write("HostKey "+dir+"/first", "HostKey "+dir+"/second", "HostKey "+dir+"/none")
	wants("both, and one that is not there", first, second)
	write("HostKey " + dir + "/second")
	wants("the old one gone", second)
	write("HostKey "+dir+"/first", "ListenAddress only-in-dns.invalid")
	wants("with a name that cannot be resolved here", first)
	write("HostKey " + dir + "/second")

	stale, err := os.ReadFile(filepath.Join(dir, "second.pub"))
	if err != nil {
		t.Fatal(err)
	}
	third := generate("ed25519", "second")
	if err := os.WriteFile(filepath.Join(dir, "second.pub"), stale, 0o600); err != nil {
		t.Fatal(err)
	}
	wants("another key in its place, beside the public half of the last", third)

	write("HostKey "+dir+"/second", "Nonsense yes")
	for range 2 {
		if got, err := keys.Read(t.Context()); err == nil {
			t.Errorf("sshd does not start with this: %v", got)
		}
	}
}

func TestHostKeyThatIsAPipeIsNotRead(t *testing.T) {
	pipe := filepath.Join(t.TempDir(), "key")
	if err := errors.Join(syscall.Mkfifo(pipe, 0o600), syscall.Mkfifo(pipe+".pub", 0o600)); err != nil {
		t.Fatal(err)
	}
	if _, err := publicHalf(t.Context(), pipe); !errors.Is(err, system.ErrNotRegular) {
		t.Error(err)
	}
}

// sshd starts without a key that it cannot load, as after a downgrade of OpenSSH or a first boot that was cut short.
func TestHostKeysThatCannotBeUsedAreSkipped(t *testing.T) {
	dir := t.TempDir()
	setUp := exec.Command("sh", "-ec", `ssh-keygen -q -t ed25519 -N '' -f good; : > empty
		echo new > new; echo ssh-mldsa44-ed25519 AAAAE3NzaC1tbGRzYTQ0LWVkMjU1MTkAAAABeA== > new.pub
		printf 'HostKey %s\n' "$PWD/new" "$PWD/empty" "$PWD/good" > sshd_config`)
	setUp.Dir = dir
	if out, err := setUp.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	keys := Reader{Server: sshd.Server{SSH: configfiles.Debian().SSH, Args: []string{"-f", dir + "/sshd_config"}}}
	if got, err := keys.Read(t.Context()); err != nil || len(got) != 1 {
		t.Errorf("%v, %v", got, err)
	}
}
