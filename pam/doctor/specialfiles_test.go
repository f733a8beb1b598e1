//go:build root

package doctor

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/doctor/sshdcheck"
	"pim-ssh/pam/enforce"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/system"
	"pim-ssh/pam/system/sshd"
)

// Nobody writes to the pipe, and the device has no end, so reading either would never return.
func TestSpecialFilesInTheConfigurationAreNotRead(t *testing.T) {
	dir := t.TempDir()
	pipe := filepath.Join(dir, "pipe")
	socket := filepath.Join(dir, "socket")
	config := filepath.Join(dir, "config")
	listener, err := net.Listen("unix", socket)
	if err := errors.Join(err, syscall.Mkfifo(pipe, 0o600)); err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	write := func(text string) {
		if err := os.WriteFile(config, []byte(text+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	server := sshd.Server{SSH: configfiles.Debian().SSH, Args: []string{"-f", config}}
	servers := sshd.Found{Servers: []sshd.Server{server}}
	host := HostState{Servers: func() sshd.Found { return servers }}
	p := sshdcheck.Host{Plan: configfiles.Plan{CAs: []statement.Key{"ssh-ed25519 AAAA"}}}

	for _, file := range []string{pipe, socket, "/dev/zero"} {
		for _, keyword := range []string{"TrustedUserCAKeys", "RevokedKeys"} {
			write(keyword + " " + file)
			if _, refusals := p.ReadConfigs(servers); refusals != nil {
				t.Errorf("%s %s stops enforce: %+v", keyword, file, refusals)
			}
			host.Accept = nil
			if got := ids(checkSpecialFiles(t.Context(), host)); !slices.Equal(got, []string{"sshd_special_file"}) {
				t.Errorf("%s %s: %q", keyword, file, got)
			}
			host.Accept = []string{"sshd_special_file " + file}
			if got := checkSpecialFiles(t.Context(), host); got != nil {
				t.Errorf("although accepted: %+v", got)
			}
		}

		write("Include " + file)
		if _, found := p.ReadConfigs(servers); !slices.Equal(ids(found), []string{"sshd_unread"}) {
			t.Errorf("Include %s: %+v", file, found)
		}
		if err := server.Check(t.Context()); !errors.Is(err, system.ErrNotRegular) {
			t.Errorf("sshd -t with Include %s: %v", file, err)
		}

		write("@include " + file)
		sudo := enforce.SudoTools(configfiles.Debian().Sudo)
		if err := enforce.CheckSudoers(t.Context(), sudo, config); !errors.Is(err, system.ErrNotRegular) {
			t.Errorf("visudo with @include %s: %v", file, err)
		}
		if _, err := linesOf(file); !errors.Is(err, system.ErrNotRegular) {
			t.Errorf("%s as sudo.conf: %v", file, err)
		}
		if _, known := pamOrigins([]pamRule{{module: "pam_access.so", arguments: "accessfile=" + file}}); !known {
			t.Errorf("%s as access.conf", file)
		}
	}

	write("Include /dev/null\nRevokedKeys /dev/null")
	if _, found := p.ReadConfigs(servers); found != nil || checkSpecialFiles(t.Context(), host) != nil {
		t.Errorf("/dev/null is not an empty file: %+v", found)
	}
}
