package web

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"sync"
	"time"

	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/layout"
	"pim-ssh/cmd/pim-ssh/requestflow"
	"pim-ssh/cmd/pim-ssh/term"
)

// form describes an HTML form and the action that it triggers.
type form struct {
	path string // the path that the form is posted to
	view string // the path of the view that contains the form
	key  string // the query parameter that selects the view's subject, such as "id"; may be ""

	// do runs the action and returns a link to the next page. It must not sign anything before consent has returned
	// nil.
	do func(ctx context.Context, c *cli.Connection, fields url.Values, consent cli.Consent) (next link, err error)

	// onlyGivesUp reports whether the submitted form only denies a request or ends the user's own access. For such
	// actions, one confirmation in the terminal also covers later ones (see consentFor). A nil function means false.
	onlyGivesUp func(fields url.Values) bool
}

// stillPending is an error value that does not mean failure. An action returns it if it succeeded, but the request is
// not granted yet. Its text, such as "Submitted for approval", becomes the page title.
type stillPending string

func (p stillPending) Error() string { return string(p) }

type link struct{ Text, To string }

// action tracks a submitted form through confirmation and signing.
type action struct {
	Card          term.Card
	Question      string // the confirmation prompt; "" until the action reaches it
	Touch         bool   // the user confirms by touching a security key
	Agreed        bool
	Done          bool
	Pending       stillPending
	IsUnconfirmed bool     // the action is done, but has not taken effect everywhere
	Said          []string // the lines that the equivalent CLI command would have printed
	Problem       *layout.Problem
	Next          link
	Back          string // a link back to the form, with the user's input filled in

	submitted string // the form and its fields
	began     time.Time
	settled   chan struct{} // closed once there is something to show
}

// doubleClick is how soon after an action the same form counts as a double click, even if the action is done.
const doubleClick = time.Second

// maxActions is how many actions are remembered.
const maxActions = 100

// actions holds the latest actions. Only one runs at a time, so the user always signs what the terminal showed last.
type actions struct {
	mu   sync.Mutex // held only to copy or change an action
	last int
	byID map[int]action
}

// begin adds an action. If another is still running, or this one repeats it, it returns that one's ID and false instead.
func (all *actions) begin(a action) (id int, begun bool) {
	all.mu.Lock()
	defer all.mu.Unlock()
	last, known := all.byID[all.last]
	if known && (!last.Done || (last.submitted == a.submitted && a.began.Sub(last.began) < doubleClick)) {
		return all.last, false
	}
	all.last++
	all.byID[all.last] = a
	delete(all.byID, all.last-maxActions)
	return all.last, true
}

func (all *actions) change(id int, f func(*action)) {
	all.mu.Lock()
	defer all.mu.Unlock()
	a := all.byID[id]
	f(&a)
	all.byID[id] = a
}

// get looks up an action by the ID from a URL.
func (all *actions) get(id string) (action, bool) {
	n, _ := strconv.Atoi(id)
	all.mu.Lock()
	defer all.mu.Unlock()
	a, known := all.byID[n]
	return a, known
}

// post starts an action, which can outlive the HTTP request and is bounded by ctx. It redirects back to the form if the
// input is invalid, and otherwise to the action's page.
func (s *server) post(ctx context.Context, w http.ResponseWriter, r *http.Request, f form) {
	if err := r.ParseForm(); err != nil {
		s.refuse(w, http.StatusBadRequest, fmt.Sprintf("cannot read the form (the limit is %d bytes): %v", maxForm, err))
		return
	}

	fields := r.PostForm
	back := backTo(f, r.PostForm)
	// The user pressed the form's Find button, so just show the form again. That button posts the form, because a GET
	// would put the TOTP code in the URL.
	if fields.Has("refresh") {
		redirect(w, back)
		return
	}

	submitted := f.path + "?" + fields.Encode()
	id, begun := s.actions.begin(action{Back: back, submitted: submitted, began: time.Now(), settled: make(chan struct{})})
	page := "action?n=" + strconv.Itoa(id)
	current, _ := s.actions.get(strconv.Itoa(id))
	switch {
	case begun:
		// Run the action in the background. It may prompt in the terminal, and that prompt cannot be cancelled when this
		// HTTP request ends.
		go s.act(ctx, id, f, fields, sync.OnceFunc(func() { close(current.settled) }))
	case current.submitted != submitted:
		redirect(w, back+"&busy="+strconv.Itoa(id))
		return
	}
	select {
	case <-current.settled:
	case <-time.After(2 * time.Second):
	}

	if a, _ := s.actions.get(strconv.Itoa(id)); a.Problem != nil && a.Question == "" {
		page = back + "&failed=" + strconv.Itoa(id)
	}
	redirect(w, page)
}

// backTo returns the URL of a form with the user's input filled in, except for the TOTP code.
func backTo(f form, fields url.Values) string {
	kept := url.Values{}
	for _, name := range []string{f.key, "why", "for", "hosts", "ticket", "at", "q", "alert"} {
		if len(fields[name]) > 0 {
			kept[name] = fields[name]
		}
	}
	return f.view + "?" + kept.Encode()
}

// act runs the action of a submitted form, on a new broker connection as a CLI command would. It calls settled() to
// tell the waiting HTTP handler that there is something to show. That happens just before the user is asked to confirm,
// and again when the action finishes.
func (s *server) act(ctx context.Context, id int, f form, fields url.Values, settled func()) {
	defer settled()
	s.keyboard.Lock()
	defer s.keyboard.Unlock()

	var said transcript
	env := s.env.With(term.New(io.Discard, io.MultiWriter(&said, s.env.Stderr), term.Options{NoInput: s.env.NoInput}))
	next, err := func() (link, error) {
		if err := statement.CheckText(fields.Get("why"), statement.MaxReason); err != nil {
			return link{}, cli.Usage("", "invalid reason: %v", err)
		}
		c, err := env.Connect(ctx)
		if err != nil {
			return link{}, err
		}
		defer c.Close()
		return f.do(ctx, c, fields, s.consentFor(id, c, f.onlyGivesUp != nil && f.onlyGivesUp(fields), func() {
			s.actions.change(id, func(a *action) { a.Said = said.lines() })
			settled()
		}))
	}()

	lines := said.take()
	isUnconfirmed := errors.Is(err, requestflow.ErrUnconfirmed)
	if isUnconfirmed {
		s.env.Term.Warn("%s", err)
		err = nil
	}
	pending, isPending := errors.AsType[stillPending](err)
	if isPending {
		err = nil
	}

	s.situation.drop()
	s.readiness.drop()
	if err = cli.Cause(err); err != nil {
		s.env.Term.Warn("%s %s", term.Bad("pim-ssh:"), err)
	}

	s.actions.change(id, func(a *action) {
		a.Done = true
		a.Said = lines
		a.Next = next
		a.Pending = pending
		a.IsUnconfirmed = isUnconfirmed
		if err != nil {
			a.Problem = problemOf(err)
		}
	})
}

// showAction serves the status page of a submitted form, such as "Waiting for confirmation" or "Done". It does not
// contact the brokers.
func (s *server) showAction(w http.ResponseWriter, r *http.Request) {
	a, known := s.actions.get(r.URL.Query().Get("n"))
	if !known {
		s.refuse(w, http.StatusNotFound, "The result of this action is no longer available.")
		return
	}

	p := s.page("Waiting for confirmation", "")
	switch {
	case a.Problem != nil:
		p.Title = "Not completed"
	case a.IsUnconfirmed:
		// The grant was ended, but some hosts have not confirmed that. Go to the grant's page, which shows a warning
		// until they have.
		redirect(w, a.Next.To)
		return
	case a.Done:
		p.Title = cmp.Or(string(a.Pending), "Done")
	case a.Agreed && !a.Touch:
		p.Title = "Submitting"
	}

	body, err := layout.Render(templates, "action", a)
	if err != nil {
		p.Problem = problemOf(err)
	}
	p.Body = body
	p.Scripts = []string{"live.js"}
	p.Status = "The terminal running pim-ssh web shows what you sign."
	s.write(w, http.StatusOK, p)
}

// formProblem returns the error to show after a rejected form has redirected back to its view, or nil.
func (s *server) formProblem(query url.Values) *layout.Problem {
	if a, known := s.actions.get(query.Get("busy")); known && (a.Done || (a.Agreed && !a.Touch)) {
		return &layout.Problem{Text: "Nothing was sent, because another action was still running. Submit the form again."}
	} else if known {
		return &layout.Problem{Text: "Nothing was sent. First answer the prompt that is waiting in the terminal: " + a.Question}
	}
	a, _ := s.actions.get(query.Get("failed"))
	if a.Problem == nil {
		return nil
	}
	return &layout.Problem{Text: a.Problem.Text} // drop the hint, which is about command-line flags
}

func (s *server) refuse(w http.ResponseWriter, status int, text string) {
	p := s.page("Not completed", "")
	p.Problem = &layout.Problem{Text: text}
	layout.Write(w, status, p)
}
