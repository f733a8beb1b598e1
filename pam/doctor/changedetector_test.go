package doctor

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"pim-ssh/pam/enforce/configfiles"
)

func BenchmarkFingerprint(b *testing.B) {
	s := ChangeDetector{Platform: configfiles.Debian()}
	for b.Loop() {
		s.Fingerprint()
	}
}

func TestFingerprintChangesOnlyWithTheHost(t *testing.T) {
	// The tests of other packages start and stop sshds on this machine: wait for a moment in which none does.
	for end := time.Now().Add(time.Minute); ; {
		s := ChangeDetector{Platform: configfiles.Debian()}
		first, again := s.Fingerprint(), s.Fingerprint()
		if again == first {
			break
		}
		if time.Now().After(end) {
			t.Fatalf("the fingerprint never stays the same:\n%s\n%s", first, again)
		}
	}
}

// The agent has the package's tool verify our files only when PackageState has changed.
func TestPackageStateCoversThePackage(t *testing.T) {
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
