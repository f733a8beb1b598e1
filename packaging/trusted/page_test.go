package trusted

import (
	"flag"
	"fmt"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "rewrite the files and sizes in the page")

const (
	top      = "../.."
	pagePath = top + "/packaging/doc/dev/trusted-code.md"
)

func TestThePageListsTheTrustedCode(t *testing.T) {
	list, err := Derive(top)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range list.Stale {
		t.Errorf("%s names nothing: correct or remove it in proof.go or host.go", name)
	}
	if open := list.gives.named([]string{"broker/statement.Open"})[0]; list.gives.has(open) {
		t.Errorf("use OpenAs, so that only the expected kind is decoded: %v", list.gives.pathTo(open))
	}
	page, err := os.ReadFile(pagePath)
	if err != nil {
		t.Fatal(err)
	}
	corrected, problems := reconcile(string(page), list)
	if *update {
		if err := os.WriteFile(pagePath, []byte(corrected), 0o644); err != nil {
			t.Fatal(err)
		}
		_, problems = reconcile(corrected, list)
	}
	if len(problems) > 0 {
		t.Errorf("%s\nto correct files and sizes, run: go test ./packaging/trusted -update", strings.Join(problems, "\n"))
	}
}

// A row of the page's tables has four cells: a name, a description, and the two columns.
var (
	rowPattern  = regexp.MustCompile(`^\| ([^|]+) \|([^|]*)\|([^|]*)\|([^|]*)\|$`)
	filePattern = regexp.MustCompile("`([^`]+)`&nbsp;([0-9 ]*[0-9])")
	columns     = [2]string{"can give access", "can only take it away"}
)

// reconciler compares a page with the list.
type reconciler struct {
	list     *List
	left     []File // those whose row has not come yet
	table    []File // those of the rows since the last total
	problems []string
}

// reconcile returns the page with the right files and sizes, and what was wrong with it. It keeps the order of rows and
// of files, which is the order of reading. It cannot add a row, because that needs a description.
func reconcile(page string, list *List) (corrected string, problems []string) {
	r := reconciler{list: list, left: slices.Concat(list.Files, list.Libraries)}
	lines := strings.Split(page, "\n")
	for i, line := range lines {
		if row := rowPattern.FindStringSubmatch(line); row != nil {
			cells := r.row(row[1], [2]string{strings.TrimSpace(row[3]), strings.TrimSpace(row[4])})
			lines[i] = strings.ReplaceAll(fmt.Sprintf("| %s |%s| %s | %s |", row[1], row[2], cells[0], cells[1]), "  ", " ")
		}
	}
	for _, f := range r.left {
		r.report("%s is missing, and needs a new row", f.Path)
	}
	return strings.Join(lines, "\n"), r.problems
}

func (r *reconciler) report(format string, args ...any) {
	r.problems = append(r.problems, fmt.Sprintf(format, args...))
}

func (r *reconciler) row(title string, cells [2]string) [2]string {
	switch all := sumOf(r.list.Files); title {
	case "Total":
		table := sumOf(r.table)
		r.table = nil
		return r.sizes(title, cells, table.gives, table.takes)
	case "Our files":
		return r.sizes(title, cells, all.gives, all.takes)
	case "Reached declarations":
		return r.sizes(title, cells, all.reached, 0)
	}
	name, isCode := strings.CutPrefix(strings.TrimSuffix(title, "`"), "`")
	if !isCode {
		return cells
	}
	isLibrary := strings.Contains(name, ".")
	belongs := func(f File) bool { return isLibrary && f.Path == name || !isLibrary && path.Dir(f.Path) == name }
	files := slices.DeleteFunc(slices.Clone(r.left), func(f File) bool { return !belongs(f) })
	r.left, r.table = slices.DeleteFunc(r.left, belongs), append(r.table, files...)
	if len(files) == 0 {
		r.report("%s is not used, or is listed twice: remove its row", name)
	}
	if isLibrary {
		return r.sizes(name, cells, sumOf(files).gives, sumOf(files).takes)
	}
	for column := range cells {
		inOther := func(f File) bool { return f.GivesAccess != (column == 0) }
		cells[column] = r.files(name, column, cells[column], slices.DeleteFunc(slices.Clone(files), inOther))
	}
	return cells
}

// files returns the cell that lists exactly these files.
func (r *reconciler) files(folder string, column int, cell string, files []File) string {
	var items []string
	add := func(f File) { items = append(items, fmt.Sprintf("`%s`&nbsp;%s", path.Base(f.Path), rounded(f.Lines))) }
	for _, item := range filePattern.FindAllStringSubmatch(cell, -1) {
		name := folder + "/" + item[1]
		i := slices.IndexFunc(files, func(f File) bool { return f.Path == name })
		if i < 0 {
			r.report("%s does not belong under %q", name, columns[column])
			continue
		}
		r.checkSize(name, item[2], files[i].Lines)
		add(files[i])
		files = slices.Delete(files, i, i+1)
	}
	for _, f := range files {
		r.report("%s is missing under %q", f.Path, columns[column])
		add(f)
	}
	return strings.Join(items, ", ")
}

func (r *reconciler) sizes(name string, cells [2]string, gives, takes int) [2]string {
	r.checkSize(name, cells[0], gives)
	r.checkSize(name, cells[1], takes)
	return [2]string{rounded(gives), rounded(takes)}
}

// checkSize tolerates an ordinary edit: 40 lines, or 3 % of a large total.
func (r *reconciler) checkSize(name, written string, lines int) {
	n, _ := strconv.Atoi(strings.ReplaceAll(written, " ", "")) // an empty cell is 0
	if tolerance := max(40, lines*3/100); n < lines-tolerance || n > lines+tolerance || (n == 0) != (lines == 0) {
		r.report("%s has %d lines, not %d", name, lines, n)
	}
}

func rounded(lines int) string {
	switch tens := max(10, (lines+5)/10*10); {
	case lines == 0:
		return ""
	case tens < 1000:
		return strconv.Itoa(tens)
	default:
		return fmt.Sprintf("%d %03d", tens/1000, tens%1000)
	}
}

func TestAWrongPageIsReportedAndCorrected(t *testing.T) {
	list := &List{
		Files:     []File{{"a/gives.go", 100, true, 60}, {"a/takes.go", 1200, false, 0}},
		Libraries: []File{{"example.org/lib", 500, true, 0}},
	}
	const right = "| Our files | all | 100 | 1 200 |\n| Reached declarations | some | 60 | |\n" +
		"| `a` | decides | `gives.go`&nbsp;100 | `takes.go`&nbsp;1 200 |\n| Total | | 100 | 1 200 |\n" +
		"| `example.org/lib` | helps | 500 | |\n"
	for _, c := range []struct {
		old, new, want string
		needsEditor    bool
	}{
		{old: "&nbsp;100", new: "&nbsp;130"},
		{old: "&nbsp;100", new: "&nbsp;150", want: "a/gives.go has 100 lines, not 150"},
		{old: "`gives.go`&nbsp;100", want: `a/gives.go is missing under "can give access"`},
		{old: "&nbsp;100", new: "&nbsp;100, `gone.go`&nbsp;10", want: "a/gone.go does not belong"},
		{old: "`gives.go`&nbsp;100 |", new: "| `gives.go`&nbsp;100,", want: `not belong under "can only take it away"`},
		{old: "Total | | 100", new: "Total | | 900", want: "Total has 100 lines"},
		{old: "all | 100", new: "all | 900", want: "Our files has 100 lines"},
		{old: "| 500 | |", new: "| | 500 |", want: "example.org/lib has 500 lines, not 0"},
		{old: "| `example.org/lib`", new: "", want: "example.org/lib is missing", needsEditor: true},
		{old: "| Total", new: "| `b` | gone | | |\n| Total", want: "b is not used", needsEditor: true},
	} {
		corrected, problems := reconcile(strings.Replace(right, c.old, c.new, 1), list)
		if got := strings.Join(problems, "\n"); !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("with %q for %q: got %q, want %q", c.new, c.old, got, c.want)
		}
		if !c.needsEditor && corrected != right {
			t.Errorf("with %q for %q, the page becomes:\n%s", c.new, c.old, corrected)
		}
	}
}
