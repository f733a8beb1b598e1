//go:build root && slow

package compat

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"pim-ssh/packaging/test/testcache"
)

// The Go promise is what go doc ./broker/client shows. testdata/promised uses those names, and runJob runs a program.
func TestCodeUsingStableGoAPINamesStillCompiles(t *testing.T) {
	must(t, testcache.Module())
	goIn(t, top, "build", "./packaging/test/compat/testdata/promised")
}

// buildProgram builds a Go file against a release, and returns the result's path. It does so inside the release's module,
// because go would compile the release's packages again for another module.
func (r release) buildProgram(t *testing.T, program string) string {
	t.Helper()
	dir := filepath.Join(r.source(t), "program")
	must(t, os.Mkdir(dir, 0o700))
	write(t, filepath.Join(dir, "main.go"), program)
	building.Lock()
	defer building.Unlock()
	goIn(t, dir, "build", "-ldflags=-s -w", "-o", "program", ".")
	return filepath.Join(dir, "program")
}

// runJob builds testdata/job against this checkout, and runs it as alice and bob.
func (l *usedDeployment) runJob() {
	l.t.Helper()
	dir := moduleOf(l.t, read(l.t, "testdata/job/main.go"))
	got := goIn(l.t, dir, "run", "-ldflags=-s -w", ".", l.users["dave"].file("chain"), dir,
		l.users["alice"].file("key"), l.users["bob"].file("key"))
	const want = `eligible: true [bob carol gwen]
host: true
own approval: denied
grant: db-admin [postgres] 10m0s
principals: 1
at the end: return
`
	if got != want {
		l.t.Errorf("the job printed\n%swant\n%s", got, want)
	}
}

// moduleOf creates a Go module from one source file, and returns its directory. The module depends on this checkout in the
// way that broker/client's documentation describes.
func moduleOf(t *testing.T, program string) string {
	t.Helper()
	source, err := filepath.Abs(top)
	must(t, err)
	dir := t.TempDir()
	requirements := strings.TrimPrefix(read(t, filepath.Join(source, "go.mod")), "module pim-ssh")
	write(t, filepath.Join(dir, "go.mod"), "module job"+requirements+"require pim-ssh v0.0.0\nreplace pim-ssh => "+source+"\n")
	write(t, filepath.Join(dir, "go.sum"), read(t, filepath.Join(source, "go.sum")))
	write(t, filepath.Join(dir, "main.go"), program)
	return dir
}

// goIn runs a go subcommand in a directory, and returns its standard output. The test fails if the command does.
func goIn(t *testing.T, dir, command string, words ...string) string {
	t.Helper()
	cmd := exec.Command("go", append([]string{command, "-trimpath", "-buildvcs=false"}, words...)...)
	var messages strings.Builder
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	cmd.Stderr = &messages
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go %s in %s: %v\n%s%s", command, dir, err, out, &messages)
	}
	return string(out)
}
