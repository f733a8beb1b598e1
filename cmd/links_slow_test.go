//go:build root && slow

package cmd

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"pim-ssh/packaging/test/testcache"
)

func TestDocLinksResolveInDebAndRPMPackages(t *testing.T) {
	top := packagingTree(t)
	for _, format := range []string{"deb", "rpm"} {
		t.Run(format, func(t *testing.T) {
			root := t.TempDir()
			for _, name := range []string{"pim-ssh", "pim-ssh-broker", "pim-ssh-host"} {
				runIn(t, top, "packaging/stage/stage.sh", format, name, root)
			}
			checkLinks(t, root, "usr/share/doc/pim-ssh", "usr/share/pim-ssh/monitoring/limits.md", "usr")
			checkInstalledPaths(t, top, root)
		})
	}
}

func TestDocLinksResolveInReleaseArchives(t *testing.T) {
	top := packagingTree(t)
	// archives.sh calls its build command with "-o FOLDER PACKAGE".
	runIn(t, top, "packaging/archives.sh", "sh", "-c", `cp programs/pim-ssh "$2"`, "build")
	for archive, unpack := range map[string][]string{
		"pim-ssh_0_darwin_arm64.tar.gz": {"tar", "-xzf"},
		"pim-ssh_0_windows_amd64.zip":   {"unzip", "-q"},
	} {
		root := t.TempDir()
		runIn(t, root, unpack[0], unpack[1], filepath.Join(top, "build", archive))
		folder, _, _ := strings.Cut(archive, ".")
		checkLinks(t, filepath.Join(root, folder), "README.md", "packaging/doc", ".")
	}
}

// checkInstalledPaths checks the paths under /usr/share that the manual and the man pages tell readers to open.
func checkInstalledPaths(t *testing.T, top, root string) {
	t.Helper()
	manPages, _ := filepath.Glob(filepath.Join(top, "build/man/*")) // the pattern is valid
	installed := regexp.MustCompile(`/usr/share/(doc/)?pim-ssh[\w./-]*\w`)
	for _, document := range append(documents(t), manPages...) {
		content, err := os.ReadFile(document)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range installed.FindAllString(strings.ReplaceAll(string(content), `\-`, "-"), -1) {
			if _, err := os.Stat(root + name); err != nil {
				t.Errorf("%s names %s, which no package installs", document, name)
			}
		}
	}
}

// packagingTree returns a folder in which the real packaging scripts can run. To save building the programs, the test's
// own executable stands in for each of them.
func packagingTree(t *testing.T) string {
	t.Helper()
	if err := testcache.Module(); err != nil {
		t.Fatal(err)
	}
	source, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	top := t.TempDir()
	runIn(t, source, "go", "run", "./packaging/manpages", "packaging/doc/reference", filepath.Join(top, "build/man"))
	runIn(t, top, "bash", "-ec", `
		cp "$0"/{*.md,LICENSE,go.mod,go.sum} .
		ln -s "$0"/{packaging,pam} .
		ln -s /bin/true build/pim-ssh
		mkdir programs
		for name in pim-{ssh,brokerd,hostd,uplink,keyfetch,record}; do ln -s "$1" "programs/$name"; done
		for name in pim-principals pam_pim.so; do ln -s /bin/true "programs/$name"; done`, source, self)
	return top
}

func runIn(t *testing.T, dir, program string, args ...string) {
	t.Helper()
	cmd := exec.Command(program, args...)
	cmd.Dir = dir
	cmd.Env = append(cmd.Environ(), "VERSION=0", "ARCH="+runtime.GOARCH, "DIR=programs", "SOURCE_DATE_EPOCH=1000000000")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s %q failed: %v\n%s", program, args, err, out)
	}
}
