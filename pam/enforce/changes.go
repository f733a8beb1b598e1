package enforce

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// Change is one thing that a first enforcement changes. Its JSON is that of `pim-hostd check -o json`.
type Change struct {
	Kind  ChangeKind `json:"kind"`
	Where string     `json:"where"` // a file
	What  string     `json:"what"`  // for people
}

// ChangeKind says what changes.
type ChangeKind string

// The closed set of kinds.
const (
	FileCreated ChangeKind = "file_created"
	FileEdited  ChangeKind = "file_edited"
	FileRemoved ChangeKind = "file_removed"
	SSHDSetting ChangeKind = "sshd_setting" // a setting of the host no longer holds for some accounts
	SudoRule    ChangeKind = "sudo_rule"    // a rule of the host no longer gives anything
)

// changedFiles compares the files that were written to an overlay on dir with those below it. Tools write some files
// again as they were.
func changedFiles(dir, upper string, below *os.Root) ([]Change, error) {
	var changes []Change
	err := fs.WalkDir(os.DirFS(upper), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		path := filepath.Join(dir, name)
		_, missing := below.Lstat(name)
		before, _ := below.ReadFile(name) // what cannot be read counts as empty
		after, _ := os.ReadFile(path)
		switch {
		case entry.Type()&fs.ModeCharDevice != 0: // how an overlay hides a file
			changes = append(changes, Change{FileRemoved, path, "is removed"})
		case errors.Is(missing, fs.ErrNotExist):
			changes = append(changes, Change{FileCreated, path, "is created"})
		case !bytes.Equal(before, after):
			changes = append(changes, Change{FileEdited, path, "is edited"})
		}
		return nil
	})
	return changes, err
}
