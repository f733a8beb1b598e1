package reader

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"pim-ssh/broker/auditlog/verifylog"
	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/lib/bounded"
	"pim-ssh/broker/protocol/logtree"
)

// SavedCheckpoints returns the newest checkpoint of each broker and epoch that an earlier audit verified. It skips,
// with a warning, any checkpoint whose signer is in no policy revision.
func SavedCheckpoints(c Config) ([]verifylog.Seen, error) {
	entries, err := os.ReadDir(c.Checkpoints)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}

	var all []verifylog.Seen
	for _, entry := range entries {
		path := filepath.Join(c.Checkpoints, entry.Name())
		text, err := bounded.ReadFile(path)
		if errors.Is(err, fs.ErrNotExist) { // a concurrent audit has just renamed its temporary file
			continue
		}
		if err != nil {
			return nil, err
		}

		signed, err := verifylog.OpenCheckpoint(c.Chain(), text)
		if err != nil {
			c.Warn("cannot compare the audit log with the saved checkpoint %s: %v", path, err)
			continue
		}
		_, suffix, _ := strings.Cut(entry.Name(), ".")
		epoch, _ := strconv.ParseUint(suffix, 10, 64) // a name without a suffix is from epoch 0, before any restore
		all = append(all, verifylog.Seen{Signed: signed, Epoch: epoch})
	}
	return all, nil
}

func (l *Logs) loadSaved() (err error) {
	l.saved, err = SavedCheckpoints(l.config)
	return err
}

// Save stores a broker's checkpoint on this computer, so that later audits can compare the log with it. The log must
// have passed verifylog.Verify with the input from l.Checks. Save does nothing if a checkpoint at least as new is
// already stored for that broker and epoch.
func (l *Logs) Save(signed logtree.Signed, epoch uint64) error {
	for _, old := range l.saved {
		if old.Broker == signed.Broker && old.Epoch == epoch && old.Size >= signed.Size {
			return nil
		}
	}

	path := filepath.Join(l.config.Checkpoints, string(signed.Broker))
	if epoch > 0 {
		path += "." + strconv.FormatUint(epoch, 10)
	}
	if err := os.MkdirAll(l.config.Checkpoints, 0o700); err != nil {
		return err
	}
	if err := atomicfile.WriteNoDirSync(path, signed.Text, 0o600); err != nil {
		return fmt.Errorf("writing %s: %w", path, err)
	}
	return nil
}

// newestSaved returns the longest saved checkpoint of the newest epoch; zero if there is none.
func (l *Logs) newestSaved() (newest verifylog.Seen) {
	for _, seen := range l.saved {
		if seen.Epoch > newest.Epoch || (seen.Epoch == newest.Epoch && seen.Size > newest.Size) {
			newest = seen
		}
	}
	return newest
}
