//go:build root

package enforce

import (
	"os"
	"path/filepath"
	"testing"

	"pim-ssh/pam/enforce/configfiles"
)

func TestListOfChangedFilesHasOnlyThoseThatThisProcessChanged(t *testing.T) {
	dir := t.TempDir()
	ours := filepath.Join(dir, "new/ours")
	same := filepath.Join(dir, "same")
	link := filepath.Join(dir, "link")
	for _, err := range []error{os.WriteFile(same, []byte("x"), 0o644), WriteFile(same, "x", 0o644),
		WriteFile(ours, "x", 0o644), os.Symlink(ours, link)} {
		if err != nil {
			t.Fatal(err)
		}
	}
	Host{Plan: configfiles.Plan{Platform: configfiles.Debian()}}.touchByTool("systemctl", []string{"mask", "user@4711.service"})
	for subject, want := range map[string]bool{ours: true, filepath.Dir(ours): true, link: true, same: false,
		"/etc/systemd/system/user@4711.service": true, "/etc/systemd/system/user@4712.service": false,
		"/etc/sudoers.d/pim-ssh-mine": false} {
		if Touched(subject, true) != want {
			t.Errorf("%s: want %v", subject, want)
		}
	}
	if !Touched(configfiles.CustodianKeysFile, false) || Touched("/etc/cron.allow", false) {
		t.Error("only files that enforce removes count as removed by it")
	}
}
