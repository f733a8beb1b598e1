//go:build root

package doctor

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/hosttest/ostest"
)

func BenchmarkFingerprint(b *testing.B) {
	s := ChangeDetector{Platform: configfiles.Debian()}
	for b.Loop() {
		s.Fingerprint()
	}
}

func TestConfigFingerprintIsStableOnUnchangedHost(t *testing.T) {
	// The tests of other packages start and stop sshds on this machine: wait for a moment in which none does.
	var first, again string
	isStable := func() bool {
		s := ChangeDetector{Platform: configfiles.Debian()}
		first = s.Fingerprint()
		again = s.Fingerprint()
		return again == first
	}
	if !wait.Poll(time.Minute, isStable) {
		t.Fatalf("the fingerprint never stays the same:\n%s\n%s", first, again)
	}
}

// The agent has the package's tool verify our files only when PackageState has changed.
func TestPackageChangeDetectionCoversEveryInstalledFile(t *testing.T) {
	list, err := os.ReadFile("../../packaging/stage/pim-ssh-host.install")
	if err != nil {
		t.Fatal(err)
	}
	platform := configfiles.Debian()
	dirs := strings.NewReplacer("@HELPERS@", platform.LibExecDir, "@MODULES@", platform.PAM.ModuleDir)
	for line := range strings.Lines(dirs.Replace(string(list))) {
		words := strings.Fields(line)
		if len(words) != 3 || words[0] == "#" || strings.HasPrefix(words[2], "/usr/share/") {
			continue
		}
		if !slices.ContainsFunc(packageFiles(platform), func(pattern string) bool {
			matches, _ := filepath.Match(pattern, words[2])
			return matches
		}) {
			t.Errorf("packageFiles lacks %s", words[2])
		}
	}
}

func TestChangeDetectorReactsOnlyToFilesThatTheChecksRead(t *testing.T) {
	ostest.Run(t, ostest.Cases{"one file at a time": func(o *ostest.OS) {
		const rules = configfiles.GrantRulesDir + "/"
		const dropIn = "/etc/systemd/system/ssh.service.d/a.conf"
		for _, path := range []string{rules + "g-0", dropIn, configfiles.SudoersDropIn, agentDirPath + "/state"} {
			o.Write(path, "")
		}
		detector := ChangeDetector{Platform: o.Platform}
		for _, c := range []struct {
			path    string
			matters bool
		}{
			{configfiles.SudoersDropIn, true}, {dropIn, true}, {"/run/nologin", true}, {rules + "planted", true},
			{rules + "g-1", false}, {rules + "being.written", false}, {agentDirPath + "/state", false},
		} {
			before := detector.Fingerprint()
			o.Append(c.path, "# changed\n")
			if (detector.Fingerprint() != before) != c.matters {
				o.Errorf("%+v", c)
			}
		}
	}})
}

func TestChangeDetectorWatchesFilesThatDoNotExistYet(t *testing.T) {
	if files := expand([]string{"/nowhere/file"}); !slices.Contains(files, "/nowhere/file") {
		t.Error(files)
	}
}
