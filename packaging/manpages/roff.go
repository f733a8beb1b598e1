package main

import (
	"fmt"
	"io"
	"path"
	"regexp"
	"strings"
	"time"
	"unicode"

	"github.com/cpuguy83/go-md2man/v2/md2man"
	"github.com/russross/blackfriday/v2"
)

// installedAt is where the package pim-ssh installs the Markdown of the reference. See packaging/stage/documents.sh.
const installedAt = "/usr/share/doc/pim-ssh/packaging/doc/reference"

// extensions are the Markdown extensions that GitHub also supports.
const extensions = blackfriday.NoIntraEmphasis | blackfriday.Tables | blackfriday.FencedCode | blackfriday.SpaceHeadings

// footer is what the last line of every page shows.
type footer struct {
	version string
	date    time.Time
}

var (
	manReference = regexp.MustCompile(`^\S+\([1-8]\)$`)
	blankLines   = regexp.MustCompile(`\n{2,}`)
	// emptyParagraph is a paragraph break straight after a heading, which already starts one.
	emptyParagraph = regexp.MustCompile(`(?m)^(\.S[HS] .*\n)\.PP\n`)
	// literal keeps groff from replacing characters that a reader may copy into a shell with typographic ones.
	literal = strings.NewReplacer("-", `\-`, "'", `\(aq`, "`", `\(ga`, "~", `\(ti`, "^", `\(ha`)
)

func (p page) roff(f footer) []byte {
	var out strings.Builder
	fmt.Fprintf(&out, "'\\\" t\n.TH %s %s %s \"pim-ssh %s\"\n", strings.ToUpper(p.name), p.section,
		f.date.UTC().Format(time.DateOnly), f.version)
	// Turn off hyphenation, which would split names and paths, and justification. Also set the variables HY and AD,
	// because groff later restores these two settings from them.
	fmt.Fprintf(&out, ".nr HY 0\n.nh\n.ds AD l\n.ad l\n.SH NAME\n%s \\- %s\n", p.name, p.summary)
	r := renderer{md2man.NewRoffRenderer()}
	document := blackfriday.New(blackfriday.WithExtensions(extensions)).Parse([]byte(p.body))
	document.Walk(func(n *blackfriday.Node, entering bool) blackfriday.WalkStatus {
		return r.RenderNode(&out, n, entering)
	})
	roff := blankLines.ReplaceAllString(out.String(), "\n")
	return []byte(toASCII(emptyParagraph.ReplaceAllString(roff, "$1")))
}

// renderer wraps go-md2man's renderer. It overrides the kinds of node that go-md2man lays out badly for our reference
// pages, such as headings, links and tables.
type renderer struct{ blackfriday.Renderer }

// RenderNode writes the roff for one node.
func (r renderer) RenderNode(w io.Writer, n *blackfriday.Node, entering bool) blackfriday.WalkStatus {
	switch {
	case n.Type == blackfriday.Heading:
		fmt.Fprint(w, heading(n.Level, plainText(n)))
	case n.Type == blackfriday.Link:
		fmt.Fprint(w, link(plainText(n), string(n.Destination)))
	case n.Type == blackfriday.Code:
		fmt.Fprintf(w, `\fB%s\fR`, literal.Replace(escape(strings.ReplaceAll(string(n.Literal), "\n", " "))))
	case n.Type == blackfriday.CodeBlock:
		fmt.Fprint(w, codeBlock(n))
	case n.Type == blackfriday.Table && entering:
		columns := strings.Repeat("l ", countChildren(n.FirstChild.FirstChild)-1)
		fmt.Fprintf(w, "\n.PP\n.TS\n%slx.\n", columns)
		return blackfriday.GoToNext
	case n.Type == blackfriday.TableCell && n.Next == nil:
		fmt.Fprint(w, lastCell(n, entering))
		return blackfriday.GoToNext
	default:
		return r.Renderer.RenderNode(w, n, entering)
	}
	return blackfriday.SkipChildren
}

func heading(level int, text string) string {
	switch level {
	case 2:
		return "\n.SH " + escape(strings.ToUpper(text)) + "\n"
	case 3:
		return "\n.SS " + literal.Replace(escape(text)) + "\n"
	}
	return "\n.PP\n\\fB" + literal.Replace(escape(text)) + "\\fR\n.br\n"
}

// link returns the roff for a Markdown link. A link to a man page, or within the reference, becomes just its text in
// bold. Any other link also shows its destination: a URL, or the path at which the linked guide is installed.
func link(text, destination string) string {
	file, _, _ := strings.Cut(destination, "#")
	switch {
	case manReference.MatchString(text) || !strings.Contains(file, "/"):
		return `\fB` + literal.Replace(escape(text)) + `\fR`
	case !strings.Contains(file, "://"):
		destination = path.Join(installedAt, file)
	}
	return `\&` + escape(text) + ` (\fI` + literal.Replace(escape(destination)) + `\fR)`
}

func codeBlock(n *blackfriday.Node) string {
	var out strings.Builder
	out.WriteString("\n")
	switch {
	case n.Parent.Type == blackfriday.Item:
		out.WriteString(".IP\n")
	case n.Prev == nil || n.Prev.Type != blackfriday.Heading:
		out.WriteString(".PP\n")
	}
	out.WriteString(".RS 4\n.EX\n")
	for line := range strings.Lines(string(n.Literal)) {
		out.WriteString(`\&` + literal.Replace(escape(line)))
	}
	return out.String() + ".EE\n.RE\n"
}

// lastCell makes the last column of a table wrap, however short its text is.
func lastCell(n *blackfriday.Node, entering bool) string {
	switch {
	case entering && n.IsHeader:
		return "\t\\fB"
	case entering:
		return "\tT{\n"
	case n.IsHeader:
		return "\\fR\n"
	}
	return "\nT}\n"
}

func countChildren(n *blackfriday.Node) int {
	count := 0
	for child := n.FirstChild; child != nil; child = child.Next {
		count++
	}
	return count
}

func plainText(n *blackfriday.Node) string {
	text := string(n.Literal)
	for child := n.FirstChild; child != nil; child = child.Next {
		text += plainText(child)
	}
	return strings.ReplaceAll(text, "\n", " ")
}

func escape(text string) string { return strings.ReplaceAll(text, `\`, `\e`) }

// toASCII escapes non-ASCII characters, because not every man program reads UTF-8.
func toASCII(text string) string {
	var out strings.Builder
	for _, r := range text {
		if r > unicode.MaxASCII {
			fmt.Fprintf(&out, `\[u%04X]`, r)
		} else {
			out.WriteRune(r)
		}
	}
	return out.String()
}
