package privileges

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"pim-ssh/pam/sudoers"
	"pim-ssh/pam/system"
)

// sudoRule is one sudo rule as cvtsudoers reads it, with the file that has it.
type sudoRule struct {
	File     string
	Since    time.Time // the file's last change
	Who      string    // as in sudoers: alice, %sudo, #1001, ALL
	As       string    // the account that the commands run as
	Commands string
	Password bool // sudo asks for it

	spec sudoers.Spec // the whole line
	part sudoers.SpecCommands
}

const (
	maxSudoersFiles = 256 // files
	maxSudoersDepth = 8   // includes in includes
)

// sudoersFile is the text of one file without its includes.
type sudoersFile struct {
	path  string
	text  string
	since time.Time
}

// sudoersFiles reads /etc/sudoers and its includes, in sudo's order.
func (m Machine) sudoersFiles(path string, depth int) ([]sudoersFile, error) {
	text, err := os.ReadFile(m.path(path))
	if err != nil {
		return nil, err
	}
	info, err := os.Stat(m.path(path))
	if err != nil {
		return nil, err
	}
	var own strings.Builder
	var included []sudoersFile
	for line := range strings.Lines(string(text)) {
		files, is := m.included(path, line)
		if !is {
			own.WriteString(line)
			continue
		}
		for _, file := range files {
			more, err := m.sudoersFiles(file, depth+1)
			if errors.Is(err, fs.ErrNotExist) {
				continue
			}
			if err != nil || depth > maxSudoersDepth || len(included) > maxSudoersFiles {
				return nil, cmp.Or(err, fmt.Errorf("%s: includes more than %d files or %d levels", path, maxSudoersFiles, maxSudoersDepth))
			}
			included = append(included, more...)
		}
	}
	return append([]sudoersFile{{path, own.String() + "\n", info.ModTime()}}, included...), nil
}

// included returns the files that an include line names; false for any other line.
func (m Machine) included(from, line string) ([]string, bool) {
	words := strings.Fields(line)
	if len(words) != 2 || !slices.Contains([]string{"@include", "#include", "@includedir", "#includedir"}, words[0]) {
		return nil, false
	}
	short, _, _ := strings.Cut(m.Hostname, ".")
	path := strings.ReplaceAll(strings.Trim(words[1], `"`), "%h", short)
	if !filepath.IsAbs(path) {
		path = filepath.Join(filepath.Dir(from), path)
	}
	if !strings.HasSuffix(words[0], "dir") {
		return []string{path}, true
	}
	entries, _ := os.ReadDir(m.path(path)) // a missing directory includes nothing
	var files []string
	for _, e := range entries {
		if !strings.Contains(e.Name(), ".") && !strings.HasSuffix(e.Name(), "~") && !e.IsDir() {
			files = append(files, filepath.Join(path, e.Name()))
		}
	}
	return files, true
}

// readSudoRules returns all sudo rules, in sudo's order.
func (m Machine) readSudoRules(ctx context.Context) ([]sudoRule, error) {
	files, err := m.sudoersFiles("/etc/sudoers", 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var text bytes.Buffer
	for i, f := range files {
		// A marker rule before each file: cvtsudoers keeps the order of rules but not their files.
		fmt.Fprintf(&text, "%s%d ALL=(root) /bin/true\n%s", fileMarker, i, f.text)
	}
	out, err := system.Run(ctx, text.Bytes(), m.Platform.Sudo.Cvtsudoers, "-c", "/dev/null", "-e", "-f", "json", "-")
	if err != nil {
		return nil, fmt.Errorf("cvtsudoers: %w", err)
	}
	return parseRules(out, files)
}

const fileMarker = "pim-ssh-reads-file-"

func parseRules(text []byte, files []sudoersFile) ([]sudoRule, error) {
	read, err := sudoers.Parse(text)
	if err != nil {
		return nil, err
	}
	var rules []sudoRule
	file := sudoersFile{}
	for _, s := range read.Specs {
		n, mark := strings.CutPrefix(sudoers.FormatItems(s.Users), fileMarker)
		if !mark {
			rules = append(rules, rulesOf(s, file)...)
			continue
		}
		i, err := strconv.Atoi(n)
		if err != nil || i >= len(files) {
			return nil, fmt.Errorf("unexpected marker %q in the output of cvtsudoers", n)
		}
		file = files[i]
	}
	return rules, nil
}

func rulesOf(s sudoers.Spec, file sudoersFile) []sudoRule {
	var rules []sudoRule
	for _, user := range s.Users {
		for _, c := range s.Commands {
			r := sudoRule{File: file.path, Since: file.since, Who: user.String(), As: sudoers.FormatItems(c.Users),
				Commands: sudoers.FormatItems(c.Commands), Password: true, spec: s, part: c}
			if r.As == "" && len(c.Groups) == 0 {
				r.As = "root"
			}
			for _, o := range c.Options {
				r.Password = r.Password && o["authenticate"] != false
			}
			rules = append(rules, r)
		}
	}
	return rules
}
