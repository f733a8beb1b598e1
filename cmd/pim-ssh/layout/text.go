package layout

import (
	"fmt"
	"html/template"
	"regexp"
	"strings"
	"time"

	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/requestview"
	"pim-ssh/cmd/pim-ssh/term"
)

// functions are the formatting functions that templates can call.
var functions = template.FuncMap{
	"text":       escape,
	"brief":      func(columns int, v any) string { return term.BriefText(fmt.Sprint(v), columns) },
	"prose":      prose,
	"time":       func(t statement.Time) template.HTML { return timeElement(t.Std()) },
	"unverified": func() template.HTML { return unverifiedMark },
	"short":      func(id any) string { return escape(cli.ShortID(fmt.Sprint(id))) },
	"verdict":    requestview.VerdictText,
	"exact":      term.Exact,
	"listing":    term.Listing,
	"inputSize":  summary.InputSize,
	"count":      text.Count,
}

func escape(v any) string { return term.Text(fmt.Sprint(v)) }

// unverifiedMark is a button that opens the explanation in layout.html. A tooltip would not work on a phone.
const unverifiedMark = `<button type="button" class="mark" popovertarget="about-unverified">unverified</button>`

// timeElement returns an HTML time element in UTC. common.js converts it to local time.
func timeElement(t time.Time) template.HTML {
	return template.HTML(fmt.Sprintf(`<time datetime="%[1]s" title="%[1]s">%s</time>`, t.UTC().Format(time.RFC3339),
		t.UTC().Format("2006-01-02 15:04 MST")))
}

var instant = regexp.MustCompile(`\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ`)

// prose converts a CLI message to HTML. Timestamps are shown in local time, and "(unverified)" becomes a button that
// explains the word. Never pass it text that a user wrote, because that must appear exactly as it was signed.
func prose(v any) template.HTML {
	escaped := instant.ReplaceAllStringFunc(template.HTMLEscapeString(escape(v)), func(written string) string {
		t, err := time.Parse(time.RFC3339, written)
		if err != nil {
			return written
		}
		return string(timeElement(t))
	})
	return template.HTML(strings.ReplaceAll(escaped, cli.Unverified, " "+unverifiedMark))
}
