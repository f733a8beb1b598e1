//go:build root && slow

package compat

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"pim-ssh/packaging/test/testcache"
)

// release is a released version, with its git commit and the newest rules version that it supports.
type release struct {
	version, commit string
	rules           int
}

var releases = []release{
	{"0.1.0", "62820dfe66779d825887c169064811849515cb45", 4},
	{"0.2.0", "7668ebb802bc16f22ca6ab3fc571bcca80117cf3", 5},
	{"0.3.0", "fee0336c89ff20b5e4cf5bb7bdbaca2e5b8acc5b", 6},
	{"0.4.0", "3b8fb2f8a6eb48abfd3b57e16787ad1001878815", 7},
	{"0.5.0", "3e2a8fdb37b2710aae51ee7313226c9fa3993026", 8},
	{"0.6.0", "13766789ccfd53197178f404c87c25b3363ab76a", 9},
	{"0.7.0", "3e445c5761aff20d1ae95ddb930a844ec4200d6a", 10},
}

// previous is the only release whose brokers can run beside this build's, and to which a deployment can be rolled back.
var previous = releases[len(releases)-1]

// testsEveryRelease is set by the build tag platforms.
var testsEveryRelease bool

// tested filters a list of releases down to those that this run builds. Without the build tag platforms, a run builds only
// the oldest and the newest release, so a test that needs another one must have that tag.
func tested(some []release) []release {
	return slices.DeleteFunc(slices.Clone(some), func(r release) bool {
		return !testsEveryRelease && r != releases[0] && r != previous
	})
}

// forEach runs a parallel subtest for each of the releases that this run builds.
func forEach(t *testing.T, releases []release, test func(*testing.T, release)) {
	t.Parallel()
	releases = tested(releases)
	if len(releases) == 0 {
		t.Fatal("this test needs a release that only the build tag platforms builds: give its file that tag")
	}
	for _, r := range releases {
		t.Run(r.version, func(t *testing.T) {
			t.Parallel()
			test(t, r)
		})
	}
}

const top = "../../.."

// build is a directory with the programs of one version.
type build struct {
	dir     string
	version string // "dev" for this checkout
}

// isBefore reports whether this is the build of a release older than the given one.
func (b build) isBefore(version string) bool {
	position := func(version string) int {
		return slices.IndexFunc(releases, func(r release) bool { return r.version == version })
	}
	return position(b.version) >= 0 && position(b.version) < position(version)
}

// program returns a command that runs this build's pim-ssh, pim-brokerd or pim-hostd with the given arguments.
func (b build) program(ctx context.Context, name string, words ...string) *exec.Cmd {
	return exec.CommandContext(ctx, filepath.Join(b.dir, name), words...)
}

// example returns the path of one of the example files that were shipped with this build.
func (b build) example(name string) string { return filepath.Join(b.dir, "examples", name) }

// building lets only one test compile at a time, so that the others reuse its result instead of compiling the same
// packages.
var building sync.Mutex

// build compiles the release's programs. It reuses those in .cache if an earlier run built them with the same Go version.
func (r release) build(t *testing.T) build {
	t.Helper()
	kept := cache(t, r.version+"-"+runtime.Version())
	building.Lock()
	defer building.Unlock()
	if _, err := os.Stat(kept); err == nil {
		return build{kept, r.version}
	}
	source := r.source(t)
	made, err := os.MkdirTemp(filepath.Dir(kept), "new-")
	must(t, err)
	defer os.RemoveAll(made)
	compile(t, source, made, r.version)
	must(t, os.CopyFS(filepath.Join(made, "examples"), os.DirFS(filepath.Join(source, "packaging", "examples"))))
	if err := os.Rename(made, kept); err != nil { // another run may have built it meanwhile
		_, err = os.Stat(kept)
		must(t, err)
	}
	return build{kept, r.version}
}

// source unpacks the released version into a temporary directory.
func (r release) source(t *testing.T) string {
	t.Helper()
	source := t.TempDir()
	archive, err := git("archive", r.commit)
	if err != nil {
		t.Fatalf("commit %.12s is not in this repository, and its programs are needed for this test (in a shallow clone: git fetch --unshallow): %v", r.commit, err)
	}
	unpack := exec.Command("tar", "-x", "-C", source)
	unpack.Stdin = bytes.NewReader(archive)
	must(t, unpack.Run())
	return source
}

// buildOnce makes all tests share one build.
var buildOnce sync.Once

// currentBuild returns the programs of this checkout, and compiles them on the first call.
func currentBuild(t *testing.T) build {
	t.Helper()
	kept := cache(t, "today")
	buildOnce.Do(func() { compile(t, top, kept, "dev") })
	return build{kept, "dev"}
}

func cache(t *testing.T, name string) string {
	t.Helper()
	kept, err := filepath.Abs(filepath.Join(top, ".cache", "released", name))
	must(t, err)
	must(t, os.MkdirAll(filepath.Dir(kept), 0o755))
	return kept
}

// compile builds the programs as `make` does, but without debug information. Only the host's programs need cgo. It also
// sets their version, because readers of the audit log depend on the version that a host reports.
func compile(t *testing.T, source, into, version string) {
	t.Helper()
	into, err := filepath.Abs(into)
	must(t, err)
	withC := "./cmd/pim-hostd"
	if _, err := os.Stat(filepath.Join(source, "cmd", "pim-uplink")); err == nil { // since 0.3.0
		withC += " ./cmd/pim-uplink"
	}
	for _, one := range []struct{ cgo, packages string }{{"0", "./cmd/pim-ssh ./cmd/pim-brokerd"}, {"1", withC}} {
		b := testcache.Build{Source: source, Version: version, Env: []string{"CGO_ENABLED=" + one.cgo}}
		must(t, b.Compile(into+"/", strings.Fields(one.packages)...))
	}
}

// git runs git in this checkout and returns its output. It works even if another user owns the checkout.
func git(words ...string) ([]byte, error) {
	cmd := exec.Command("git", append([]string{"-c", "safe.directory=*", "-C", top}, words...)...)
	var text bytes.Buffer
	cmd.Stderr = &text
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("git %s: %w: %s", words[0], err, bytes.TrimSpace(text.Bytes()))
	}
	return out, nil
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
