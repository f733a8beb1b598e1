package mobile

import (
	"context"
	"embed"
	"errors"
	"fmt"
	"net/http"

	"pim-ssh/broker/lib/text"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/layout"
)

//go:embed views.html page.js page.css
var files embed.FS

var views = layout.Parse(files, "views.html")

// A drawer loads the data for a view, and returns the page's title, body and notes.
type drawer func(*http.Request, *cli.Connection) (layout.Page, error)

// view serves a page that requires a login. Anonymous clients get the same login page for every URL.
func (s *server) view(draw drawer) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), answerTimeout)
		defer cancel()
		switch page, err := s.drawFor(r.WithContext(ctx), draw); {
		case errors.Is(err, errSignedOut):
			s.show(w, "Log in", "sign-in", nil)
		case err != nil:
			s.showProblem(w, "Cannot show this page", err, tabs(r)...)
		default:
			write(w, http.StatusOK, page)
		}
	}
}

// drawFor builds a page for the logged-in user. It releases the concurrency slot before the page is sent, so that a
// slow phone cannot block other users.
func (s *server) drawFor(r *http.Request, draw drawer) (layout.Page, error) {
	c, release, err := s.signedIn(r)
	if err != nil {
		return layout.Page{}, err
	}
	defer release()
	page, err := draw(r, c)
	if err != nil {
		return layout.Page{}, err
	}

	foot, err := layout.Render(views, "foot", c.Clock())
	page.Person = string(c.Person())
	page.Tabs = tabs(r)
	page.Body += foot
	page.Deployment = c.DeploymentName()
	return page, err
}

func tabs(r *http.Request) []layout.Tab {
	return []layout.Tab{{Name: "Inbox", Link: "", Current: r.URL.Path == "/"},
		{Name: "Current access", Link: "access", Current: r.URL.Path == "/access"}}
}

// show renders the named template and sends it as a page. It is for pages that need no login.
func (s *server) show(w http.ResponseWriter, title, name string, data any) {
	body, err := layout.Render(views, name, data)
	if err != nil {
		s.showProblem(w, title, err)
		return
	}
	write(w, http.StatusOK, layout.Page{Title: title, Body: body})
}

func (s *server) showProblem(w http.ResponseWriter, title string, err error, tabs ...layout.Tab) {
	status, message := s.explain(err)
	write(w, status, layout.Page{Title: title, Tabs: tabs, Problem: &layout.Problem{Text: message}})
}

func (s *server) showNotFound(w http.ResponseWriter, _ *http.Request) {
	s.showProblem(w, "Page not found", cli.Missing("", "There is no page at this address. Check that you copied the whole link."))
}

func write(w http.ResponseWriter, status int, page layout.Page) {
	page.Root = "/"
	page.Styles = []string{"page.css"}
	page.Scripts = []string{"page.js"}
	layout.Write(w, status, page)
}

// unverifiedNote returns a warning that n items were left out of a list because they failed verification.
func unverifiedNote(n int, what string) []string {
	if n == 0 {
		return nil
	}
	return []string{fmt.Sprintf("Not shown because signature verification failed: %s. Tell an operator.", text.Count(n, what))}
}
