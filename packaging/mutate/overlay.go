package main

import (
	"cmp"
	_ "embed"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

const overlayFile = workDir + "/overlay.json"

//go:embed switches.go.txt
var goSwitches string

// An edit replaces a range of bytes, which may be empty.
type edit struct {
	from, to int
	text     string
}

// applyEdits keeps the order of insertions at the same place, so outer expressions must be edited first.
func applyEdits(source []byte, edits []edit) []byte {
	slices.SortStableFunc(edits, func(a, b edit) int { return cmp.Or(a.from-b.from, a.to-b.to) })
	var out []byte
	done := 0
	for _, e := range edits {
		out = append(append(out, source[done:e.from]...), e.text...)
		done = e.to
	}
	return append(out, source[done:]...)
}

// writeOverlay writes the mutated sources, and the file that makes the go command use them.
func writeOverlay(top string, targets []*target) error {
	replace := map[string]string{}
	for _, t := range targets {
		t.sources["mutant_switches.go"] = []byte(strings.NewReplacer("{{name}}", t.name, "{{label}}", t.label(),
			"{{reached}}", reachedInside, "{{count}}", strconv.Itoa(len(t.mutants))).Replace(goSwitches))
		dir := filepath.Join(top, workDir, "_sources", t.label()) // the underscore hides it from ./...
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return err
		}
		for name, source := range t.sources {
			replace[filepath.Join(top, t.dir, name)] = filepath.Join(dir, name)
			if err := os.WriteFile(filepath.Join(dir, name), source, 0o644); err != nil {
				return err
			}
		}
	}
	data, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(top, overlayFile), data, 0o644)
}
