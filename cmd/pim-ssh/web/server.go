package web

import (
	"context"
	"embed"
	"net/http"
	"net/netip"
	"sync/atomic"

	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/web/layout"
)

//go:embed templates static
var files embed.FS

var templates = layout.Parse(files, "templates/*.html")

// server is one run of pim-ssh web.
type server struct {
	env    *cli.Env
	at     netip.AddrPort
	secret string

	keyboard *keyboard
	reader   *connection
	actions  actions
	asked    chan struct{} // wakes collect
	frame    atomic.Pointer[frame]
	audit    *auditViews
}

// newServer asks for a touch or a passphrase for reads before the browser opens.
func newServer(ctx context.Context, env *cli.Env, at netip.AddrPort, secret string) (*server, error) {
	k := newKeyboard(ctx, env)
	if err := k.makeSession(); err != nil {
		return nil, err
	}
	c, err := env.Offline()
	if err != nil {
		return nil, err
	}
	defer c.Close()
	s := &server{env: env, at: at, secret: secret, keyboard: k, reader: newConnection(env, k), audit: newAuditViews(env, k)}
	s.actions.byID, s.asked = map[int]action{}, make(chan struct{}, 1)
	s.setFrame(c)
	return s, nil
}

func (s *server) address() string { return "http://" + s.at.String() + "/" + s.secret + "/" }

// routes returns the pages. What forms start ends with ctx.
func (s *server) routes(ctx context.Context) http.Handler {
	mux := http.NewServeMux()
	layout.Assets(mux, "/")
	static, _ := files.ReadDir("static") // it is embedded
	for _, file := range static {
		mux.HandleFunc("GET /"+file.Name(), func(w http.ResponseWriter, r *http.Request) {
			http.ServeFileFS(w, r, files, "static/"+file.Name())
		})
	}
	for _, v := range s.views() {
		mux.HandleFunc("GET /"+v.path, func(w http.ResponseWriter, r *http.Request) { s.show(w, r, v) })
	}
	s.audit.routes(mux)
	for _, f := range s.forms() {
		mux.HandleFunc("POST /"+f.path, func(w http.ResponseWriter, r *http.Request) { s.post(ctx, w, r, f) })
	}
	mux.HandleFunc("GET /action", s.showAction)
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) { redirect(w, s.frame.Load().tabs[0].Link) })
	return mux
}

// redirect leads to a page beside this one. http.Redirect would resolve it against a path without the secret.
func redirect(w http.ResponseWriter, link string) {
	w.Header().Set("Location", link)
	w.WriteHeader(http.StatusSeeOther)
}
