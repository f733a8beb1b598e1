package trusted

import (
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// A claim names some code, and says why it is an entry point or a boundary. A name is one of these:
//
//	broker.Prove, pam/agent.Agent.checkLogin    a declaration
//	pam/agent.Observer.*                        a type with all its members and methods
//	pam/agent/refusals.go                       a file
//	pam/report/                                 a package
type claim struct {
	names []string
	why   string
}

func covers(name string, d *declaration) bool {
	owner, isType := strings.CutSuffix(name, ".*")
	return name == d.name || name == d.file || name == path.Dir(d.file)+"/" ||
		isType && (d.name == owner || strings.HasPrefix(d.name, owner+"."))
}

// rules say what to analyse.
type rules struct {
	programs            []string // the folders of main packages
	otherFiles          []string // patterns of files that are not Go; they can give access unless they are boundaries
	entries, boundaries []claim
}

var ourRules = rules{programs: hostPrograms, otherFiles: hostOtherFiles,
	entries: slices.Concat(proofEntries, hostEntries), boundaries: slices.Concat(proofBoundaries, hostBoundaries)}

// File is a source file of ours, or a library.
type File struct {
	Path        string // from the top of the repository; a library's module path
	Lines       int
	GivesAccess bool
	Reached     int // the lines of the declarations that can give access
}

// List is the trusted code.
type List struct {
	Files     []File // those that can give access first, in the order in which the search finds them
	Libraries []File
	Linked    int // our lines in the packages that the first program links, whether it uses them or not

	// Stale has the entry points and boundaries that name nothing.
	Stale []string

	rules rules
	gives *reach
}

// Derive computes the list for the repository at root.
func Derive(root string) (*List, error) { return ourRules.derive(root) }

func (r rules) derive(root string) (*List, error) {
	s, err := load(root, r.programs)
	if err != nil {
		return nil, err
	}
	g := newGraph(s)
	entries, boundaries := g.named(namesOf(r.entries)), map[*declaration]bool{}
	for _, d := range g.named(namesOf(r.boundaries)) {
		boundaries[d] = true
	}
	l := &List{rules: r, gives: g.search(entries, func(d *declaration) bool { return boundaries[d] })}
	for _, program := range r.programs {
		entries = append(entries, g.named([]string{program + ".main"})...)
	}
	l.addGoFiles(g.search(entries, func(*declaration) bool { return false }))
	if err := l.addOtherFiles(root); err != nil {
		return nil, err
	}
	l.findStale()
	return l, l.addLibraries()
}

func namesOf(claims []claim) (names []string) {
	for _, c := range claims {
		names = append(names, c.names...)
	}
	return names
}

func (g *graph) named(names []string) (found []*declaration) {
	for _, name := range names {
		for _, d := range g.all {
			if strings.HasPrefix(name, d.file[:strings.LastIndexByte(d.file, '/')]) && covers(name, d) {
				found = append(found, d)
			}
		}
	}
	return found
}

func (l *List) addGoFiles(used *reach) {
	index := map[string]int{}
	for i, d := range slices.Concat(l.gives.order, used.order) {
		gives := i < len(l.gives.order)
		if _, known := index[d.file]; !known {
			index[d.file] = len(l.Files)
			lines := used.fset.File(d.object.Pos()).LineCount()
			l.Files = append(l.Files, File{Path: d.file, Lines: lines, GivesAccess: gives})
		}
		if gives {
			l.Files[index[d.file]].Reached += d.lines
		}
	}
}

func (l *List) addOtherFiles(root string) error {
	for _, pattern := range l.rules.otherFiles {
		found, err := filepath.Glob(filepath.Join(root, pattern))
		if err != nil {
			return err
		}
		for _, name := range found {
			f := File{Path: path.Dir(pattern) + "/" + filepath.Base(name)}
			if f.Lines, err = countLines(name); err != nil {
				return err
			}
			if !slices.Contains(namesOf(l.rules.boundaries), f.Path) {
				f.GivesAccess, f.Reached = true, f.Lines
			}
			l.Files = append(l.Files, f)
		}
	}
	return nil
}

func (l *List) findStale() {
	for _, name := range namesOf(slices.Concat(l.rules.entries, l.rules.boundaries)) {
		isListed := slices.ContainsFunc(l.Files, func(f File) bool { return f.Path == name })
		if !isListed && len(l.gives.named([]string{name})) == 0 {
			l.Stale = append(l.Stale, name)
		}
	}
}

// addLibraries adds every module that the programs link. It can give access if code that can give access refers to one
// of its packages, or to a package that imports one.
func (l *List) addLibraries() error {
	gives, modules := map[string]bool{}, map[string]File{}
	var linked []string
	for _, p := range l.gives.packages {
		if p.isOurs() && p.folder() == l.rules.programs[0] {
			linked = append(p.Deps, p.ImportPath)
		} else if !p.isOurs() && l.gives.libraries[p.ImportPath] {
			for _, used := range append(p.Deps, p.ImportPath) {
				gives[used] = true
			}
		}
	}
	for _, p := range l.gives.packages {
		if p.Module == nil {
			continue
		}
		lines, err := p.lines()
		if err != nil {
			return err
		}
		if before := modules[p.Module.Path]; !p.isOurs() {
			modules[p.Module.Path] = File{Path: p.Module.Path, Lines: before.Lines + lines,
				GivesAccess: before.GivesAccess || gives[p.ImportPath]}
		} else if slices.Contains(linked, p.ImportPath) {
			l.Linked += lines
		}
	}
	for _, module := range slices.Sorted(maps.Keys(modules)) {
		l.Libraries = append(l.Libraries, modules[module])
	}
	return nil
}
