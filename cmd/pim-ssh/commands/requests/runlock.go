package requests

import (
	"context"
	"os"
	"path/filepath"
	"time"

	"github.com/rogpeppe/go-internal/lockedfile"

	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// lock makes identical calls on this computer take turns. Otherwise one would resume the other's request, and end its
// command.
func (r *commandRun) lock(ctx context.Context) (unlock func(), err error) {
	dir, err := r.c.RuntimeDir()
	if err != nil {
		return nil, err
	}
	name := statement.HashOf([]byte(string(r.command.Account) + "@" + string(r.target.Host.Token.Name) + " " + r.command.Text + "\n" + r.command.Input))
	locked := make(chan func(), 1)
	go func() { locked <- lockFile(filepath.Join(dir, "run-"+name.String()[:16]+".lock")) }()

	const other = "another run of the same command"
	waiting, cancel := context.WithTimeoutCause(ctx, r.timeout, &cli.TimedOut{For: other})
	defer cancel()
	slow := time.After(time.Second)
	for {
		select {
		case unlock = <-locked:
			return unlock, nil
		case <-waiting.Done():
			return nil, context.Cause(waiting)
		case <-slow:
			if r.flags.NoWait {
				return nil, &cli.TimedOut{For: other, Hint: "repeat this command later"}
			}
			r.c.Term.Info("waiting for %s", other)
		}
	}
}

// lockFile waits for a lock, whose file exists only while it is held.
func lockFile(path string) (unlock func()) {
	for {
		file, err := lockedfile.Create(path)
		if err != nil { // some file systems have no locks; the host still runs each approved command only once
			return func() {}
		}
		held, _ := file.Stat()
		named, _ := os.Stat(path)
		if os.SameFile(held, named) { // otherwise the previous holder has removed it
			return func() {
				os.Remove(path)
				file.Close()
			}
		}
		file.Close()
	}
}
