package enforce

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
)

// sshdReloaded holds the configDigest of the last reload. Without this file, enforce reloads sshd.
const sshdReloaded = "/var/lib/pim-ssh/sshd-reloaded"

// reloadSSHIfChanged reloads sshd if its configuration was written since the last reload. sshd refuses connections
// while it reloads, so a repair of another file must leave it alone. It reads the files of keys at each login.
func reloadSSHIfChanged(ctx context.Context) error {
	digest, err := configDigest(sshdConfig)
	if err != nil {
		return reloadSSH(ctx) // a finding names a configuration that cannot be read
	}
	if last, _ := os.ReadFile(sshdReloaded); string(last) == digest {
		return nil
	}
	if err := reloadSSH(ctx); err != nil {
		return err
	}
	_ = WriteFile(sshdReloaded, digest, 0o600) // a full disk costs only another reload
	return nil
}

// configDigest identifies an sshd configuration and the times at which its files and their directories were written.
// The times count because sshd may have loaded a change that has been undone since.
func configDigest(config string) (string, error) {
	all, err := directives(config)
	if err != nil {
		return "", err
	}
	sum, paths := sha256.New(), []string{config}
	for _, d := range all {
		fmt.Fprintf(sum, "%q %q %q\n", d.match, d.keyword, d.value)
		paths = append(paths, d.file)
		// The main file's directory also holds keys, which change without a reload.
		if dir := filepath.Dir(d.file); dir != filepath.Dir(config) {
			paths = append(paths, dir)
		}
	}
	for _, path := range paths {
		info, err := os.Stat(path)
		if err != nil {
			return "", err
		}
		fmt.Fprintf(sum, "%q %d\n", path, info.ModTime().UnixNano())
	}
	return fmt.Sprintf("%x\n", sum.Sum(nil)), nil
}

func reloadSSH(ctx context.Context) error {
	if _, err := os.Stat("/run/systemd/system"); err != nil {
		return nil // no systemd runs here (a container, or an image being built), and so no sshd that it started
	}
	verb := "try-reload-or-restart"
	if _, err := run(ctx, "systemctl", "is-active", "ssh.socket"); err == nil {
		// On Debian 13 an sshd that the socket started dies at SIGHUP. A restart ends no session.
		if _, err := run(ctx, "sshd", "-t"); err != nil {
			return problem(err.Error(), "sshd refuses its configuration; run: sshd -t")
		}
		_, _ = run(ctx, "systemctl", "reset-failed", "ssh.service") // resets the limit of starts too
		verb = "try-restart"
	}
	if _, err := run(ctx, "systemctl", verb, "ssh.service"); err != nil {
		return problem(err.Error(), "systemctl status ssh")
	}
	return nil
}
