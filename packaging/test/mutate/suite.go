package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
)

// unmutatedLimit is how long one test may take without a mutant.
const unmutatedLimit = 10 * time.Minute

// A suite is the test binary of one package, with the mutants of all targets compiled in.
type suite struct {
	dir, binary string
	tests       []*test
}

// A test is a top-level test function, with the measurements from running it on unmutated code.
type test struct {
	name      string
	cpu, wall time.Duration
	// reached has one byte for each mutant ID of each target, which is nonzero if the test reaches that mutant. It is
	// nil if the test failed on unmutated code.
	reached map[*target][]byte
	success float64 // a score that rises when this test kills a mutant, and falls when it does not
}

// testSources returns the text of a package's test files.
func testSources(top, dir string) ([]byte, error) {
	entries, err := os.ReadDir(filepath.Join(top, dir))
	if err != nil {
		return nil, err
	}
	var all []byte
	for _, entry := range entries {
		if strings.HasSuffix(entry.Name(), "_test.go") {
			source, err := os.ReadFile(filepath.Join(top, dir, entry.Name()))
			if err != nil {
				return nil, err
			}
			all = append(all, source...)
		}
	}
	return all, nil
}

// suite returns a package's test suite. The first call for a package builds its test binary, and runs each test once on
// unmutated code.
func (r *runner) suite(dir string) (*suite, error) {
	if s := r.suites[dir]; s != nil {
		return s, nil
	}

	s := &suite{dir: dir, binary: filepath.Join(r.top, workDir, labelOf(dir)+".test")}
	_, err := goCommand(r.top, "test", "-c", "-tags=root,slow", "-vet=off", "-ldflags=-s -w", "-overlay", overlayFile,
		"-o", s.binary, "./"+dir)
	if err != nil {
		return nil, err
	}

	list, err := r.sandbox(s, "-test.list="+cmp.Or(r.tests, "^(Test|Fuzz|Example)")).run()
	if err != nil {
		return nil, err
	}
	if !list.passed {
		return nil, fmt.Errorf("the tests of %s do not start:\n%s", dir, list.output)
	}

	var group errgroup.Group
	group.SetLimit(r.jobs)
	for name := range strings.FieldsSeq(string(list.output)) {
		if r.isSlow(dir, name) {
			continue
		}
		t := &test{name: name}
		s.tests = append(s.tests, t)
		group.Go(func() error { return r.recordReach(s, t) })
	}
	r.suites[dir] = s
	return s, group.Wait()
}

func (r *runner) sandbox(s *suite, argument string) sandbox {
	box := sandbox{
		Top: r.top, Dir: filepath.Join(r.top, s.dir), Command: []string{s.binary, "-test.failfast", argument},
		CPU: unmutatedLimit, Wall: unmutatedLimit,
	}
	box.Replaced = map[string]string{}
	for _, t := range r.targets {
		if t.hasC {
			box.Programs = filepath.Join(r.top, gccDir)
		}
		for name := range t.sources {
			if filepath.Ext(name) != ".go" {
				box.Replaced[filepath.Join(r.top, t.dir, name)] = filepath.Join(r.top, t.sourcesDir(), name)
			}
		}
	}
	return box
}

func (t *test) argument() string { return "-test.run=^" + t.name + "$" }

// recordReach runs a test on unmutated code, and records which mutants it reaches. A test that fails in this run is not
// used, because it would seem to catch every mutant.
func (r *runner) recordReach(s *suite, t *test) error {
	dir, err := os.MkdirTemp("", "mutate")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)

	// The files in this subdirectory are world-writable, because the test may switch to other uids. Outside the
	// sandbox, the private parent directory protects them.
	reached := filepath.Join(dir, "reached")
	if err := os.Mkdir(reached, 0o755); err != nil {
		return err
	}
	for _, target := range r.targets {
		path := filepath.Join(reached, target.label())
		if err := errors.Join(os.WriteFile(path, make([]byte, len(target.mutants)), 0), os.Chmod(path, 0o666)); err != nil {
			return err
		}
	}

	box := r.sandbox(s, t.argument())
	box.Writable = map[string]string{reachedInside: reached}
	if cache := filepath.Join(r.top, gccCache); box.Programs != "" {
		box.Writable[cache] = cache
	}
	o, err := box.run()
	if err != nil {
		return err
	}
	if !o.passed {
		r.printf("%s: %s is left out, because it fails in the sandbox without a mutant:\n%.600s\n", s.dir, t.name, o.output)
		return nil
	}

	t.cpu = o.cpu
	t.wall = o.wall
	t.reached = map[*target][]byte{}
	for _, target := range r.targets {
		if t.reached[target], err = os.ReadFile(filepath.Join(reached, target.label())); err != nil {
			return err
		}
	}
	return nil
}
