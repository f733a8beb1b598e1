package main

import (
	"fmt"
	"io/fs"
	"regexp"
	"strings"
)

// page is one man page.
type page struct {
	name    string
	section string
	summary string // the NAME line, after "name - "
	body    string // Markdown, with the included files in place
}

var (
	title = regexp.MustCompile(`^# (\S+)\(([1-8])\)\n\n`)
	// include matches an HTML comment that the man page replaces with the named file.
	include = regexp.MustCompile(`(?m)^<!-- man: include (\S+) -->$`)
	// browserOnly is text that the man page leaves out, such as a table of contents.
	browserOnly = regexp.MustCompile(`(?ms)^<!-- man: skip -->$.*?^<!-- man: end -->$`)
	// codeOrHeading matches whole code blocks so that a comment in one is not taken for a heading.
	codeOrHeading = regexp.MustCompile("(?ms)^```.*?^```$|^#+ ")
)

// readPages returns a page for each Markdown file whose title names a section of the manual.
func readPages(dir fs.FS) ([]page, error) {
	files, err := fs.Glob(dir, "*.md")
	if err != nil {
		return nil, err
	}

	var pages []page
	for _, file := range files {
		text, err := fs.ReadFile(dir, file)
		if err != nil {
			return nil, err
		}
		if !title.Match(text) {
			continue
		}
		p, err := parsePage(dir, string(text))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		if p.name+".md" != file {
			return nil, fmt.Errorf("%s: the title names %s, so the file must be %[2]s.md", file, p.name)
		}
		pages = append(pages, p)
	}
	return pages, nil
}

func parsePage(dir fs.FS, text string) (page, error) {
	match := title.FindStringSubmatch(text)
	p := page{name: match[1], section: match[2]}
	nameLine, body, _ := strings.Cut(text[len(match[0]):], "\n\n")
	summary, found := strings.CutPrefix(nameLine, p.name+" - ")
	if !found || strings.Contains(summary, "\n") {
		return page{}, fmt.Errorf("the title must be followed by one line of the form %q", p.name+" - summary")
	}
	p.summary = summary

	for _, directive := range include.FindAllStringSubmatch(body, -1) {
		included, err := fs.ReadFile(dir, directive[1])
		if err != nil {
			return page{}, err
		}
		body = strings.Replace(body, directive[0], demoteHeadings(string(included)), 1)
	}
	p.body = browserOnly.ReplaceAllString(body, "")
	return p, nil
}

// demoteHeadings turns the title of an included file into a section of the including page.
func demoteHeadings(text string) string {
	return codeOrHeading.ReplaceAllStringFunc(text, func(match string) string {
		if strings.HasPrefix(match, "#") {
			return "#" + match
		}
		return match
	})
}
