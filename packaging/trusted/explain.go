package trusted

import (
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"
)

// sum is the size of some files.
type sum struct{ gives, reached, takes int }

func (s sum) plus(f File) sum {
	if f.GivesAccess {
		return sum{s.gives + f.Lines, s.reached + f.Reached, s.takes}
	}
	return sum{s.gives, s.reached, s.takes + f.Lines}
}

func sumOf(files []File) (s sum) {
	for _, f := range files {
		s = s.plus(f)
	}
	return s
}

// PrintTotals prints the size of both columns for each package.
func (l *List) PrintTotals(w io.Writer) {
	packages := map[string]sum{}
	for _, f := range l.Files {
		packages[path.Dir(f.Path)] = packages[path.Dir(f.Path)].plus(f)
	}
	row := func(name string, s sum) { fmt.Fprintf(w, "%7d %7d %7d  %s\n", s.gives, s.reached, s.takes, name) }
	fmt.Fprintln(w, "  gives reached   takes")
	for _, name := range slices.Sorted(maps.Keys(packages)) {
		row(name, packages[name])
	}
	row("total", sumOf(l.Files))
	fmt.Fprintf(w, "%s links %d lines of ours\n", l.rules.programs[0], l.Linked)
}

// PrintWhy explains the column of each file whose path begins with prefix. It fails if the list has no such file.
func (l *List) PrintWhy(w io.Writer, prefix string) error {
	cleaned, found := path.Clean(prefix), false
	if strings.HasSuffix(prefix, "/") {
		cleaned += "/"
	}
	for _, f := range l.Files {
		if path.Clean(prefix) == "." || strings.HasPrefix(f.Path, cleaned) {
			found = true
			l.printWhy(w, f)
		}
	}
	if !found {
		return fmt.Errorf("no file in either column begins with %q: give a path from the top of the repository", prefix)
	}
	return nil
}

// printWhy prints how the search gets to a file of the first column, and which of its declarations it reaches.
func (l *List) printWhy(w io.Writer, f File) {
	if !f.GivesAccess {
		fmt.Fprintf(w, "%s: second column; the search for code that can give access does not reach it\n", f.Path)
		return
	}
	fmt.Fprintf(w, "%s: %d of %d lines reached\n", f.Path, f.Reached, f.Lines)
	first := slices.IndexFunc(l.gives.order, func(d *declaration) bool { return d.file == f.Path })
	if first < 0 {
		return
	}
	local := strings.NewReplacer(path.Dir(f.Path)+".", "")
	fmt.Fprintln(w, "  path:", local.Replace(strings.Join(l.gives.pathTo(l.gives.order[first]), ", which uses ")))
	var entered, others []string
	for _, d := range l.gives.named([]string{f.Path}) {
		if from := l.gives.from[d]; d.lines > 0 && from != nil && from.file != d.file {
			entered = append(entered, d.name+" (used by "+from.name+")")
		} else if d.lines > 0 && !l.gives.has(d) {
			others = append(others, fmt.Sprintf("%s %d", d.name, d.lines))
		}
	}
	if len(entered) > 0 {
		fmt.Fprintln(w, "  used from other files:", local.Replace(strings.Join(entered, ", ")))
	}
	if len(others) > 0 {
		fmt.Fprintln(w, "  not reached, with lines:", local.Replace(strings.Join(others, ", ")))
	}
}

// PrintClaims prints the entry points and the boundaries with their reasons, and each reference at which the search
// stops.
func (l *List) PrintClaims(w io.Writer) {
	for _, c := range l.rules.entries {
		fmt.Fprintf(w, "entry point: %s\n  %s\n", c.why, strings.Join(c.names, ", "))
	}
	for _, c := range l.rules.boundaries {
		fmt.Fprintln(w, "boundary:", c.why)
		for _, d := range l.gives.named(c.names) {
			if from := l.gives.stoppedAt[d]; from != nil {
				fmt.Fprintf(w, "  %s, used by %s\n", d.name, from.name)
			}
		}
	}
}
