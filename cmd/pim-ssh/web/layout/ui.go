// Package layout contains what the web UI and the mobile approval server share: the page layout, the style sheets, the
// HTTP headers, lists, and how a request looks. It never reads from a broker. Read ui.go first.
//
// Parse templates once with Parse, turn one into a Page's body with Render, and send that with Write. In a template,
// pass everything that comes from a user, a host or a broker through text or brief: html/template escapes markup, and
// those two stop it from hiding or reordering other text. {{template "card" .}} shows a term.Card.
package layout

import (
	"embed"
	"fmt"
	"html/template"
	"io/fs"
	"net/http"
	"strings"
	"sync"
	"time"
)

//go:embed *.html
var templates embed.FS

var (
	//go:embed style.css
	baseStyle string
	//go:embed request.css
	requestStyle string
	//go:embed common.js
	script string
	//go:embed icon.svg
	icon string
)

// Templates are parsed on first use: this package is part of pim-ssh, which starts before every ssh connection.
type Templates func() *template.Template

// pages holds only the layout's own templates.
var pages Templates = sync.OnceValue(parseLayout)

func parseLayout() *template.Template {
	return template.Must(template.New("").Funcs(functions).ParseFS(templates, "*.html"))
}

// Parse adds embedded templates to the layout. A mistake in any of them panics at the first Render.
func Parse(files fs.FS, patterns ...string) Templates {
	return sync.OnceValue(func() *template.Template { return template.Must(parseLayout().ParseFS(files, patterns...)) })
}

// Render runs one template.
func Render(t Templates, name string, data any) (template.HTML, error) {
	var b strings.Builder
	if err := t().ExecuteTemplate(&b, name, data); err != nil {
		return "", fmt.Errorf("cannot render the page: %w", err)
	}
	return template.HTML(b.String()), nil
}

// Page is one document.
type Page struct {
	Title      string // the window title and the page heading
	Root       string // the URL prefix of Assets, or "" for relative links
	HasHeading bool   // Body has its own heading
	Deployment string // the deployment's name; "" before login
	Person     string // the logged-in user; may be ""
	Tabs       []Tab
	Problem    *Problem
	Notes      []string // warnings, above the body
	Body       template.HTML
	Status     string   // footer text, such as when the data was read
	Styles     []string // additional style sheets, relative to Root
	Scripts    []string // script URLs, relative to Root
}

// Tab is one link of the navigation.
type Tab struct {
	Name, Link string // Link is relative to Page.Root
	Count      int    // the number shown on the tab; hidden if 0
	Current    bool
}

// Problem says what went wrong, and what to do next.
type Problem struct{ Text, Hint string }

// Write sends a page.
func Write(w http.ResponseWriter, status int, p Page) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(status)
	_ = pages().ExecuteTemplate(w, "layout", p) // writing fails only if the browser has disconnected
}

// Assets serves the static files that every page needs. It joins the style sheets to save a request, since responses
// are never cached.
func Assets(mux *http.ServeMux) {
	for name, content := range map[string]string{"style.css": baseStyle + requestStyle, "common.js": script, "icon.svg": icon} {
		mux.HandleFunc("GET /"+name, func(w http.ResponseWriter, r *http.Request) {
			http.ServeContent(w, r, name, time.Time{}, strings.NewReader(content))
		})
	}
}
