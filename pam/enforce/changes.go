package enforce

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"pim-ssh/broker/policy"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/system/sshd"
)

// Change is one change that switching this host to enforcement would make. `pim-hostd check -o json` prints this
// struct.
type Change struct {
	Kind  ChangeKind `json:"kind"`
	Where string     `json:"where"` // the path of the affected file
	What  string     `json:"what"`  // a human-readable description
}

// ChangeKind says what changes.
type ChangeKind string

// These are all the kinds of change.
const (
	FileCreated ChangeKind = "file_created"
	FileEdited  ChangeKind = "file_edited"
	FileRemoved ChangeKind = "file_removed"
	SSHDSetting ChangeKind = "sshd_setting" // an existing setting no longer applies to some accounts
	SudoRule    ChangeKind = "sudo_rule"    // an existing sudo rule stops working
)

// changedFiles lists the files in dir that a dry run created, edited or removed. The dry run wrote to an overlayfs,
// whose changes are in the directory "upper"; "below" gives access to the original files. Contents are compared,
// because tools rewrite some files without changing them.
func changedFiles(dir, upper string, below *os.Root) ([]Change, error) {
	var changes []Change
	err := fs.WalkDir(os.DirFS(upper), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		path := filepath.Join(dir, name)
		_, missing := below.Lstat(name)
		before, _ := below.ReadFile(name) // an unreadable file is treated as empty
		after, _ := os.ReadFile(path)
		switch {
		case entry.Type()&fs.ModeCharDevice != 0: // an overlayfs whiteout, which marks a deleted file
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

// Changes returns a human-readable list of what a first enforcement changes.
func (h Host) Changes() []string {
	files := []string{configfiles.SSHDDropIn, configfiles.CAFile, configfiles.SudoersDropIn, "the PAM stacks in /etc/pam.d", strings.Join(denyFiles, " and "),
		"the systemd user managers of accounts that require a grant (masked)"}
	for _, file := range []string{configfiles.NeedrestartDropIn, configfiles.PenaltiesDropIn,
		configfiles.ExemptKeysDir, configfiles.OwnKeysDir} {
		if _, err := os.Lstat(file); err == nil {
			files = append(files, file)
		}
	}
	if h.Breakglass != nil {
		files = append(files, "the account breakglass", configfiles.CustodianKeysFile, configfiles.BreakglassUnitFile)
	}
	return files
}

// Overrides lists the host's existing sshd settings that our drop-in overrides for some accounts. It leaves out
// features that the drop-in just turns off, such as PasswordAuthentication.
func (h Host) Overrides(ctx context.Context) []Change {
	return h.overrides(hostSettings(sshd.Find(ctx, h.Platform).Servers))
}

func (h Host) overrides(own sshd.Config) []Change {
	h = h.withSettings(own)
	var changes []Change
	compare := func(ours []configfiles.Setting, accounts string) {
		for _, s := range ours {
			for _, d := range own {
				if strings.EqualFold(d.Keyword, s.Keyword) && s.Value != "no" && !sshd.SameValue(d.Value, s.Value) {
					changes = append(changes, Change{SSHDSetting, d.File,
						fmt.Sprintf("%s %s is overridden for %s", s.Keyword, d.Value, accounts)})
				}
			}
		}
	}

	compare(h.GlobalSettings(), "all accounts: it becomes VERBOSE")
	if len(h.GrantOnly) > 0 {
		compare(h.GrantOnlySettings(), "accounts that require a grant")
	}
	compare(h.ListedKeySettings(), "users' own accounts")
	if h.Breakglass != nil {
		compare(h.CustodianSettings(), "the account "+string(policy.BreakglassAccount))
	}
	return changes
}

// ManagersInUse lists the systemd user managers that --stop-services would stop. It maps each account name to a
// description of its manager.
func (h Host) ManagersInUse() map[string]string {
	lines := map[string]string{}
	for _, f := range h.userServices() {
		if !f.Accepted {
			lines[f.Where] = describeManager(f.Where, h.managerUnit(f.Where))
		}
	}
	return lines
}
