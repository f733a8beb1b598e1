package enforce

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/plan"
)

// writeExemptKeys makes the directory hold the plan's files and no others. sshd reads them as the account.
func (h Host) writeExemptKeys() error {
	files := h.ExemptKeyFiles()
	if len(files) == 0 {
		return os.RemoveAll(plan.ExemptKeysDir)
	}
	others, err := otherKeyFiles(files)
	errs := []error{err}
	for _, path := range others {
		errs = append(errs, os.RemoveAll(path))
	}
	for account, text := range files {
		errs = append(errs, WriteFile(filepath.Join(plan.ExemptKeysDir, string(account)), text, 0o644))
	}
	return errors.Join(append(errs, os.Chmod(plan.ExemptKeysDir, 0o755))...) // whatever root's umask is
}

// otherKeyFiles returns the paths in the directory that are not among the files.
func otherKeyFiles(files map[statement.Account]string) ([]string, error) {
	entries, err := os.ReadDir(plan.ExemptKeysDir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var others []string
	for _, e := range entries {
		if files[statement.Account(e.Name())] == "" {
			others = append(others, filepath.Join(plan.ExemptKeysDir, e.Name()))
		}
	}
	return others, err
}

// verifyExemptKeys checks that the directory is as writeExemptKeys leaves it.
func (h Host) verifyExemptKeys() []finding.Finding {
	files := h.ExemptKeyFiles()
	wrong, err := otherKeyFiles(files)
	if err != nil {
		return Unreadable(plan.ExemptKeysDir, err)
	}
	for _, account := range slices.Sorted(maps.Keys(files)) {
		path := filepath.Join(plan.ExemptKeysDir, string(account))
		if text, err := os.ReadFile(path); err != nil || string(text) != files[account] {
			wrong = append(wrong, path)
		}
	}
	var found []finding.Finding
	for _, path := range wrong {
		found = append(found, finding.New(finding.FileChanged, path, path+" differs from exempt_keys in host.yaml", RunEnforce))
	}
	return found
}
