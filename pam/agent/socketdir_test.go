//go:build root

package agent

import (
	"os"
	"path/filepath"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/storage"
)

// socketDirOf returns the path that the PAM module gives to tmux.
func (x *grantHost) socketDirOf(stem broker.Stem) string {
	return filepath.Join(x.config.RunDir, "sockets", string(stem))
}

// putSocket creates a file in a grant's socket directory, and returns its path. Like tmux, it resolves the links in the
// directory's path only once.
func (x *grantHost) putSocket(of broker.Dossier) string {
	x.t.Helper()
	dir, err := filepath.EvalSymlinks(x.socketDirOf(of.Stem()))
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, "default"), nil, 0o600)
	}
	if err != nil {
		x.t.Fatal(err)
	}
	return filepath.Join(dir, "default")
}

func (x *grantHost) wantSocket(resolved string, under ...broker.Dossier) {
	x.t.Helper()
	paths := []string{resolved}
	for _, d := range under {
		paths = append(paths, filepath.Join(x.socketDirOf(d.Stem()), "default"))
	}
	for _, path := range paths {
		if _, err := os.Stat(path); err != nil {
			x.t.Error(err)
		}
	}
}

func TestGrantSocketDirectorySurvivesExpiryOfIntermediateExtension(t *testing.T) {
	x := newGrantHost(t, nil)
	second := x.extension(x.first, nil)
	x.takeGrants(second)
	x.passSeconds(601)
	socket := x.putSocket(x.first)
	third := x.extension(second, func(r *statement.Request) { r.Duration = 1800 })
	x.takeGrants(third)
	x.passSeconds(601)
	x.passSeconds(61)
	x.waitPresent(second, false) // nothing ran under it
	x.wantAlive(x.runs, true)
	x.wantSocket(socket, x.first, third)

	x.passSeconds(1800)
	wait.For(t, "no directory left", func() bool {
		left, err := os.ReadDir(filepath.Join(x.config.RunDir, "sockets"))
		return err == nil && len(left) == 0
	})
}

func TestGrantSocketDirectorySurvivesRevocationOfExtension(t *testing.T) {
	x := newGrantHost(t, nil)
	socket := x.putSocket(x.first)
	second := x.extension(x.first, func(r *statement.Request) {
		r.At = 0
		r.Duration = 1200
	}) // it opens at once
	x.takeGrants(second)
	x.waitPresent(second, true)
	x.wantSocket(socket, second)
	revoked := storage.Tombstone{How: storage.HowEnded(broker.EndedByRevoke)}
	if err := x.takeEnded(second.Request.Hash(), revoked); err != nil {
		t.Fatal(err)
	}
	x.waitPresent(second, false)
	x.wantAlive(x.runs, true)
	x.wantSocket(socket, x.first)
}
