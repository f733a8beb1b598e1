// Package sudoersfile parses sudoers files the way classic sudo does. The result has the same structure as the output
// of `cvtsudoers -e -f json`. pim-hostd doctor relies on this package to check sudo rules.
//
// We cannot simply run cvtsudoers, for three reasons. sudo-rs does not ship it. It rejects files that sudo accepts with
// a warning. And its JSON omits options and the scope of Defaults lines.
//
// Read read.go first, then parse.go.
package sudoersfile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"pim-ssh/pam/sudoers"
	"pim-ssh/pam/system"
)

const (
	maxFiles = 4096    // files read in total, counting includes
	maxDepth = 8       // levels of nested includes
	maxItems = 1 << 18 // names and commands, after aliases are expanded
)

// Sudoers is a file with all that it includes, in sudo's order and with aliases expanded.
type Sudoers struct {
	sudoers.File
	SpecsFrom    []Source // the source file of each element of Specs
	DefaultsFrom []Source // the source file of each element of Defaults
	Scopes       []string // the scope of each Defaults line: "@", ":", ">" or "!", as in Defaults:alice; "" if global
	Skipped      []error  // the lines that sudo skips with a warning
	Special      []string // the pipes, sockets and devices that @include names; sudo ignores them
}

// Source identifies the file that a line came from.
type Source struct {
	Path    string
	Changed time.Time
}

// Read parses a sudoers file and its includes. It prefixes every path with the root argument, and replaces %h in
// included paths with the short hostname. If an included file cannot be read, it returns everything else together with
// an error.
func Read(root, hostname, path string) (Sudoers, error) {
	short, _, _ := strings.Cut(hostname, ".")
	r := &reader{root: root, host: short, aliases: map[alias][]sudoers.Item{}}
	if err := r.readFile(path, 0); err != nil {
		return Sudoers{}, err
	}
	r.expandAliases()
	return r.Sudoers, errors.Join(r.failed...)
}

// Parse parses sudoers text without following includes.
func Parse(text []byte) (Sudoers, error) {
	r := &reader{aliases: map[alias][]sudoers.Item{}}
	(&parser{reader: r, text: string(text), source: Source{Path: "sudoers"}}).parse()
	r.expandAliases()
	return r.Sudoers, errors.Join(r.failed...)
}

// reader holds the state that is shared while a sudoers file and its includes are parsed.
type reader struct {
	Sudoers
	root, host   string // if root is empty, includes are not followed
	aliases      map[alias][]sudoers.Item
	files, items int
	failed       []error
}

var errNotRoots = errors.New("sudo ignores it, because users other than root can write to it")

func (r *reader) readFile(path string, depth int) error {
	r.files++
	if r.files > maxFiles || depth > maxDepth {
		return fmt.Errorf("%s: sudoers includes more than %d files or %d levels", path, maxFiles, maxDepth)
	}

	info, err := os.Stat(filepath.Join(r.root, path))
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() {
		return fmt.Errorf("%s is not a regular file: %w", path, fs.ErrNotExist)
	}
	if stat, _ := info.Sys().(*syscall.Stat_t); stat.Uid != 0 || info.Mode()&0o002 != 0 || (info.Mode()&0o020 != 0 && stat.Gid != 0) {
		return fmt.Errorf("%s: %w", path, errNotRoots)
	}

	text, err := os.ReadFile(filepath.Join(r.root, path))
	if err == nil {
		(&parser{reader: r, text: string(text), source: Source{path, info.ModTime()}, depth: depth}).parse()
	}
	return err
}

// include reads the file or directory that an include directive names. from is the file that contains the directive.
func (r *reader) include(from, path string, isDir bool, depth int) {
	if r.root == "" {
		return
	}

	path = strings.ReplaceAll(path, "%h", r.host)
	if !filepath.IsAbs(path) {
		path = filepath.Join(filepath.Dir(from), path)
	}
	files := []string{path}
	if isDir {
		files = r.filesIn(path)
	} else if system.IsSpecial(filepath.Join(r.root, path)) {
		r.Special = append(r.Special, path)
	}

	for _, file := range files {
		switch err := r.readFile(file, depth); {
		case errors.Is(err, errNotRoots):
			r.Skipped = append(r.Skipped, err)
		case err != nil && !errors.Is(err, fs.ErrNotExist) && len(r.failed) < maxDepth:
			r.failed = append(r.failed, err)
		}
	}
}

func (r *reader) filesIn(dir string) []string {
	if info, err := os.Stat(filepath.Join(r.root, dir)); err == nil && info.Mode()&0o002 != 0 {
		r.Skipped = append(r.Skipped, fmt.Errorf("%s: %w", dir, errNotRoots))
		return nil
	}

	entries, err := os.ReadDir(filepath.Join(r.root, dir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		r.failed = append(r.failed, err)
	}
	var files []string
	for _, e := range entries {
		if !strings.Contains(e.Name(), ".") && !strings.HasSuffix(e.Name(), "~") {
			files = append(files, filepath.Join(dir, e.Name()))
		}
	}
	return files
}
