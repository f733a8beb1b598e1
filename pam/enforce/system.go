package enforce

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"pim-ssh/broker/atomicfile"
)

// Paths on a host. Tests that need others run on a machine of their own.
const (
	sudoersDropIn = "/etc/sudoers.d/zz-pim-ssh"
	sshdDropIn    = "/etc/ssh/sshd_config.d/00-pim-ssh.conf"
	caFile        = "/etc/ssh/pim-ssh-ca.pub"
	principals    = "/usr/lib/pim-ssh/pim-principals"
	enforcingDir  = "/var/lib/pim-ssh/enforcing"
	undoRecord    = "/var/lib/pim-ssh/host/enforce.json"
	membersDir    = "/run/pim-ssh/members"

	// MemberRecords is where userdb reads the members of groups.
	MemberRecords = "/run/userdb"
)

// Problem is something that is wrong, with the next step. A problem returned by Findings also has an id, which scripts
// rely on, the file, program or account concerned, and its meaning for grants.
type Problem struct {
	ID    string
	Where string
	Msg   string
	Hint  string
	Meaning
	Accepted bool // by root, in host.yaml
}

func (p *Problem) Error() string { return p.Msg }

func problem(msg, hint string) error { return &Problem{Msg: msg, Hint: hint} }

func finding(id, where, msg, hint string) *Problem { return findingAbout("", id, where, msg, hint) }

// findingAbout is finding for an id with several meanings.
func findingAbout(about, id, where, msg, hint string) *Problem {
	return &Problem{ID: id, Where: where, Msg: msg, Hint: hint, Meaning: MeaningOf(id, about)}
}

// unread returns a finding too, because anything could be in a file that cannot be read.
func unread(where string, err error) []*Problem {
	return []*Problem{finding("unread", where, err.Error(), "see why, and repair it: ls -l "+where)}
}

// Run runs one of the machine's tools with input and returns its output. The error includes the tool's messages.
func Run(ctx context.Context, input []byte, tool string, args ...string) ([]byte, error) {
	if tool == "sshd" { // even `sshd -T` needs this directory, which systemd removes with ssh.service
		if err := os.MkdirAll("/run/sshd", 0o755); err != nil {
			return nil, err
		}
	}
	cmd := exec.CommandContext(ctx, tool, args...)
	cmd.Env = []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "LC_ALL=C", "DEBIAN_FRONTEND=noninteractive"}
	if ctx.Value(offlineKey{}) != nil {
		cmd.Env = append(cmd.Env, "SYSTEMD_OFFLINE=1")
	}
	cmd.Stdin = bytes.NewReader(input)
	var lines bytes.Buffer
	cmd.Stderr = &lines
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w: %s", strings.Join(append([]string{tool}, args...), " "), err,
			bytes.TrimSpace(append(lines.Bytes(), out...)))
	}
	return out, err
}

type offlineKey struct{}

// withoutSystemd returns a context under which systemctl changes files only, and ignores commands for PID 1.
func withoutSystemd(ctx context.Context) context.Context {
	return context.WithValue(ctx, offlineKey{}, true)
}

func run(ctx context.Context, tool string, args ...string) (string, error) {
	out, err := Run(ctx, nil, tool, args...)
	return string(out), err
}

// WriteFile replaces one of our files atomically, because half a file for sudo or sshd can give more than the whole
// one. It does not write if the content is the same.
func WriteFile(path, content string, mode fs.FileMode) error {
	if have, err := os.ReadFile(path); err == nil && string(have) == content {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return atomicfile.WriteOwned(path, []byte(content), mode, 0, 0)
}

// writeKeepingOwner is WriteFile for files of others: mode, owner and group stay.
func writeKeepingOwner(path, content string) error {
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return WriteFile(path, content, 0o644)
	}
	if err != nil {
		return err
	}
	if have, err := os.ReadFile(path); err == nil && string(have) == content {
		return nil
	}
	stat, _ := info.Sys().(*syscall.Stat_t) // always this type on Linux
	return atomicfile.WriteOwned(path, []byte(content), info.Mode().Perm(), int(stat.Uid), int(stat.Gid))
}
