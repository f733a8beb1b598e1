package web

import (
	"cmp"
	"context"
	"errors"
	"html/template"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/text"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/layout"
)

// readTimeout is the default time limit for loading the data of a page.
const readTimeout = 30 * time.Second

// view is one kind of page.
type view struct {
	path  string // a single path segment
	tab   string // the label of the view's tab; "" if it has no tab
	under string // for a view without a tab, the path of the tab to highlight

	// refusal returns an error message if the user may not see this view, and otherwise "". Leave the field nil for a
	// view that everyone may see.
	refusal func(*cli.Connection) string

	// read loads the view's data. When it is called, c has the latest policy, and nothing else is using c. Warnings
	// that it prints to c.Term appear at the top of the page.
	read func(ctx context.Context, c *cli.Connection, query url.Values) (content, error)

	reader     *connection // a separate connection for a slow view; nil means server.reader
	hasHeading bool        // the view's template has its own h1 heading
	still      bool        // the page does not refresh automatically
	// If set, timeout replaces the default readTimeout. Setting it also makes loading stop when the browser
	// disconnects.
	timeout         time.Duration
	styles, scripts []string // file names in the static directory
}

// content is what a view shows. Rows that can appear or disappear need an HTML id, so that live.js can track them.
type content struct {
	title    string
	template string
	data     any
}

func (v view) refuses(c *cli.Connection) string {
	if v.refusal == nil {
		return ""
	}
	return v.refusal(c)
}

// show reads a view from the brokers and sends it.
func (s *server) show(w http.ResponseWriter, r *http.Request, v view) {
	ctx := r.Context()
	timeout := v.timeout
	if timeout == 0 {
		ctx = context.WithoutCancel(ctx)
		timeout = readTimeout
	}
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, broker.Refusef(broker.Unavailable, "", "no response within %s", timeout))
	defer cancel()

	var shown content
	var body template.HTML
	status := http.StatusOK
	notes, err := cmp.Or(v.reader, s.reader).use(ctx, func(ctx context.Context, c *cli.Connection) (err error) {
		s.setFrame(c)
		if sentence := v.refuses(c); sentence != "" {
			shown = content{cmp.Or(v.tab, "Access denied"), "sentence", sentence}
			status = http.StatusForbidden
		} else if shown, err = v.read(ctx, c, r.URL.Query()); err != nil {
			return err
		}
		body, err = layout.Render(templates, shown.template, shown.data)
		return err
	})

	if to, isMoved := errors.AsType[movedTo](err); isMoved {
		redirect(w, string(to))
		return
	}
	if broker.KindOf(err) == broker.Missing {
		shown.title = "Not found"
	}

	p := s.page(cmp.Or(shown.title, v.tab, "Cannot show this page"), cmp.Or(v.under, v.path))
	p.Body = body
	p.Notes = someOf(notes)
	p.Styles = v.styles
	p.Scripts = v.scripts
	p.Status = "Updated at " + s.env.Clock().String() + "."
	p.Problem = s.formProblem(r.URL.Query())
	if err != nil {
		status = statusOf(err)
		p.Problem = problemOf(err)
		p.Status = "Could not load any data."
	}
	if status == http.StatusServiceUnavailable && !v.still {
		p.Notes = append(p.Notes, "Leave this page open. It keeps trying to load.")
	}
	p.HasHeading = v.hasHeading && status == http.StatusOK
	if !v.still {
		p.Scripts = append(slices.Clip(p.Scripts), "live.js")
	}

	s.write(w, status, p)
}

// commandElement matches a pim-ssh command that a page suggests in a <code> element. server.write adds the --profile
// flag to each match. That cannot alter text that users wrote, because pages never put such text in these elements.
var commandElement = text.LazyRegexp(`<code>pim-ssh [^<]*`)

// write sends a page. If needed, it first adds --profile to the pim-ssh commands that the page suggests, so that they
// act on the same deployment.
func (s *server) write(w http.ResponseWriter, status int, p layout.Page) {
	p.Body = template.HTML(commandElement().ReplaceAllStringFunc(string(p.Body), s.env.InProfile))
	if p.Problem != nil {
		p.Problem = &layout.Problem{Text: p.Problem.Text, Hint: s.env.InProfile(p.Problem.Hint)}
	}
	layout.Write(w, status, p)
}

// movedTo is the error that a view returns to redirect to another view.
type movedTo string

func (m movedTo) Error() string { return "see " + string(m) }

// maxNotes is how many warnings a page shows.
const maxNotes = 10

func someOf(notes []string) []string {
	isSeen := map[string]bool{}
	notes = slices.DeleteFunc(notes, func(note string) bool {
		defer func() { isSeen[note] = true }()
		return isSeen[note]
	})
	if len(notes) <= maxNotes {
		return notes
	}
	return append(notes[:maxNotes], "and "+text.Count(len(notes)-maxNotes, "more warning"))
}

func problemOf(err error) *layout.Problem {
	p := &layout.Problem{Text: err.Error()}
	if refused, is := errors.AsType[*broker.Error](err); is {
		p.Hint = refused.Hint
	}
	if errors.Is(err, client.ErrArgument) {
		p.Text = fieldsOfFlags.Replace(p.Text)
		if strings.Contains(p.Hint, "--") { // the user has the form
			p.Hint = ""
		}
	}
	return p
}

// fieldsOfFlags rewords the commands' errors for the forms.
var fieldsOfFlags = strings.NewReplacer("--since", "“Since”", "--until", "“Before”", "--host", "“Host”", "--for", "“Duration”",
	"--why", "“Reason”", "--ticket", "“Ticket”", "--at", "“Start”")

func statusOf(err error) int {
	switch kind := broker.KindOf(err); {
	case errors.Is(err, client.ErrArgument):
		return http.StatusBadRequest
	case kind == broker.Missing:
		return http.StatusNotFound
	case kind == broker.Denied:
		return http.StatusForbidden
	}
	return http.StatusServiceUnavailable
}
