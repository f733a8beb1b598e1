package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// readLines returns a file's lines without comments and empty lines. A missing file has none.
func readLines(path string) ([]string, error) {
	data, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var lines []string
	for line := range strings.Lines(string(data)) {
		if strings.TrimSpace(line) != "" && !strings.HasPrefix(line, "#") {
			lines = append(lines, strings.TrimRight(line, " \n"))
		}
	}
	return lines, nil
}

// readReasons returns the mutants that a file in survivors/ explains. One or more names, each on its own line, are
// followed by their reason, which is indented with a tab.
func readReasons(path string) (map[string]bool, error) {
	lines, err := readLines(path)
	if err != nil {
		return nil, err
	}

	names := map[string]bool{}
	unexplained := ""
	for _, line := range lines {
		if strings.HasPrefix(line, "\t") {
			unexplained = ""
		} else {
			names[line] = true
			unexplained = line
		}
	}

	if unexplained != "" {
		return nil, fmt.Errorf("%s: no indented reason follows %q", path, unexplained)
	}
	return names, nil
}

// checkReasonsFiles fails if a file in survivors/ belongs to none of the targets.
func checkReasonsFiles(top string, targets []*target) error {
	paths, err := filepath.Glob(filepath.Join(top, reasonsDir, "*"))
	for _, path := range paths {
		if !slices.ContainsFunc(targets, func(t *target) bool { return filepath.Join(top, t.reasonsFile()) == path }) {
			return fmt.Errorf("%s: no file of that package can give access; remove these reasons", path)
		}
	}
	return err
}

// readUsers parses users.txt. The result maps each package to other packages that use it, whose tests are also run
// against its mutants.
func readUsers(path string) (map[string][]string, error) {
	lines, err := readLines(path)
	users := map[string][]string{}
	for _, line := range lines {
		dir, list, _ := strings.Cut(line, ":")
		users[dir] = strings.Fields(list)
	}
	return users, err
}
