package cmd

import (
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"
	"github.com/yuin/goldmark/v2/ast"
	"github.com/yuin/goldmark/v2/extension"
	"github.com/yuin/goldmark/v2/parser"
)

func TestDocLinksResolveInRepository(t *testing.T) {
	checkLinks(t, "..", "README.md", "SECURITY.md", "CHANGELOG.md", "packaging")
}

func TestLinkCheckerFindsWhatIsBroken(t *testing.T) {
	files := fstest.MapFS{
		"doc/b.md":  {Data: []byte("# The `host.yaml` file_name: why?\n\n## Twice\n\n## Twice\n\n<a id=\"own\"></a>\n")},
		"doc/c.png": {},
		"a.md": {Data: []byte(`# Here

[1](doc/b.md#the-hostyaml-file_name-why) [2](doc/b.md#twice-1) [3](doc/b.md#own) [4](#here) [5](doc/) ![6](doc/c.png)
[7](https://example.com/x#y) ` + "`[8](code.md)`" + `

| [a](doc/b.md#twice-2) | [b](#there) |
|---|---|
| ![c](gone.png) | [d][reference] <img src="gone.svg"> [e](../a.md) [f](/a.md) [g]() |

[reference]: gone.md
`)},
	}
	want := []string{
		"a.md links to doc/b.md#twice-2: no such heading",
		"a.md links to #there: no such heading",
		"a.md links to gone.png: no such file",
		"a.md links to gone.md: no such file",
		"a.md links to gone.svg: no such file",
		"a.md links to ../a.md: no such file",
		"a.md links to /a.md: the path must be relative",
		"a.md links to : the link is empty",
	}
	if diff := cmp.Diff(want, linkChecker{files, map[string]markdown{}}.broken(t, "a.md")); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// checkLinks checks the links in the Markdown files at the given places below root. Each place is a file or a folder,
// and must contain at least one Markdown file.
func checkLinks(t *testing.T, root string, places ...string) {
	t.Helper()
	checker := linkChecker{os.DirFS(root), map[string]markdown{}}
	var pages []string
	for _, place := range places {
		before := len(pages)
		err := fs.WalkDir(checker.files, place, func(name string, _ fs.DirEntry, err error) error {
			if path.Ext(name) == ".md" {
				pages = append(pages, name)
			}
			return err
		})
		if err != nil || len(pages) == before {
			t.Fatalf("no Markdown files in %s: %v", place, err)
		}
	}
	slices.Sort(pages)
	for _, page := range slices.Compact(pages) {
		for _, problem := range checker.broken(t, page) {
			t.Error(problem)
		}
	}
}

// linkChecker follows relative links within one tree of files. It never opens a link to another site.
type linkChecker struct {
	files  fs.FS
	parsed map[string]markdown
}

// broken returns a description of each broken link in a page.
func (c linkChecker) broken(t *testing.T, page string) []string {
	var problems []string
	for _, link := range c.parse(t, page).links {
		if problem := c.follow(t, page, link); problem != "" {
			problems = append(problems, fmt.Sprintf("%s links to %s: %s", page, link, problem))
		}
	}
	return problems
}

func (c linkChecker) follow(t *testing.T, page, link string) (problem string) {
	u, err := url.Parse(link)
	switch {
	case err != nil:
		return err.Error()
	case link == "":
		return "the link is empty"
	case u.Scheme != "":
		return ""
	case path.IsAbs(u.Path):
		return "the path must be relative"
	}
	target := page
	if u.Path != "" {
		target = path.Join(path.Dir(page), u.Path)
	}
	if _, err := fs.Stat(c.files, target); err != nil {
		return "no such file"
	}
	if u.Fragment != "" && (path.Ext(target) != ".md" || !c.parse(t, target).anchors[u.Fragment]) {
		return "no such heading"
	}
	return ""
}

func (c linkChecker) parse(t *testing.T, page string) markdown {
	if _, done := c.parsed[page]; !done {
		source, err := fs.ReadFile(c.files, page)
		if err != nil {
			t.Fatal(err)
		}
		c.parsed[page] = parseMarkdown(source)
	}
	return c.parsed[page]
}

// markdown is a parsed page: its links, and the anchors that other links can point to.
type markdown struct {
	links   []string
	anchors map[string]bool
}

var (
	htmlAttribute = regexp.MustCompile(`\s(href|src|id|name)="([^"]*)"`)
	notInAnchors  = regexp.MustCompile(`[^\pL\pN_ -]`)
)

func parseMarkdown(source []byte) markdown {
	m := markdown{anchors: map[string]bool{}}
	document := parser.New(parser.WithExtensions(extension.NewTableParser())).Parse(source)
	var visit func(ast.Node)
	visit = func(node ast.Node) {
		switch n := node.(type) {
		case *ast.Link:
			m.links = append(m.links, n.Destination.Value(source))
		case *ast.Image:
			m.links = append(m.links, n.Destination.Value(source))
		case *ast.Heading:
			m.addHeading(plainText(n, source))
		case *ast.RawHTML:
			m.addHTML(n.Value.Bytes(source))
		case *ast.HTMLBlock:
			m.addHTML(n.Value.Bytes(source))
		}
		for child := node.FirstChild(); child != nil; child = child.NextSibling() {
			visit(child)
		}
	}
	visit(document)
	return m
}

// addHeading adds the anchor that GitHub gives a heading. A repeated heading gets -1, -2 and so on.
func (m *markdown) addHeading(heading string) {
	first := strings.ReplaceAll(notInAnchors.ReplaceAllString(strings.ToLower(heading), ""), " ", "-")
	anchor := first
	for n := 1; m.anchors[anchor]; n++ {
		anchor = fmt.Sprintf("%s-%d", first, n)
	}
	m.anchors[anchor] = true
}

func (m *markdown) addHTML(html []byte) {
	for _, attribute := range htmlAttribute.FindAllStringSubmatch(string(html), -1) {
		if name, value := attribute[1], attribute[2]; name == "href" || name == "src" {
			m.links = append(m.links, value)
		} else {
			m.anchors[value] = true
		}
	}
}

func plainText(node ast.Node, source []byte) string {
	switch n := node.(type) {
	case *ast.Text:
		return n.Value.Value(source)
	case *ast.CodeSpan:
		return n.Value.Value(source)
	}
	var all strings.Builder
	for child := node.FirstChild(); child != nil; child = child.NextSibling() {
		all.WriteString(plainText(child, source))
	}
	return all.String()
}
