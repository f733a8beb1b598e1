package mobile

import (
	"context"
	"crypto/cipher"
	"encoding/base64"
	"encoding/json/v2"
	"errors"
	"log/slog"
	"net/http"
	"strings"

	"golang.org/x/sync/semaphore"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/layout"
)

type server struct {
	env         *cli.Env
	log         *slog.Logger
	chain       follower
	certificate certificate
	sealer      cipher.AEAD
	invitations invitations

	rates              rates
	readers, strangers *semaphore.Weighted
}

func (s *server) handler() http.Handler {
	routes := http.NewServeMux()
	// These routes require a login.
	routes.Handle("GET /{$}", s.view(showInbox))
	routes.Handle("GET /access", s.view(showAccess))
	routes.Handle("GET /r/{id}", s.view(showRequest))
	routes.Handle("POST /r/{id}/draft", s.step(s.draftAnswer))
	routes.Handle("POST /r/{id}", s.step(s.fileAnswer))

	// These routes are public.
	routes.Handle("POST /sign-in/draft", s.step(s.draftSession))
	routes.Handle("POST /sign-in", s.step(s.signIn))
	routes.HandleFunc("POST /sign-out", signOut)
	routes.HandleFunc("GET /", s.showNotFound)
	layout.Assets(routes)
	routes.Handle("GET /page.js", http.FileServerFS(files))
	routes.Handle("GET /page.css", http.FileServerFS(files))

	// These routes enrol a passkey. The first requires a signature from a key in the policy, and opens an invitation.
	// The others require that invitation's secret code.
	routes.HandleFunc("GET /invitation/{hash}", s.invite)
	routes.HandleFunc("GET /enrol/{code}", s.showEnrolment)
	routes.Handle("POST /enrol/{code}/draft", s.step(s.draftEnrolment))
	routes.Handle("POST /enrol/{code}/trial", s.step(s.draftTrial))
	routes.Handle("POST /enrol/{code}", s.step(s.enrol))

	return s.guard(http.NewCrossOriginProtection().Handler(routes))
}

var errTooFast = broker.Refusef(broker.Unavailable, "", "too many requests from your IP address or network; try again in a minute")

// guard sets the security headers, and rejects requests that exceed a limit or have the wrong Host.
func (s *server) guard(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		layout.Headers(w.Header())
		w.Header().Set("Strict-Transport-Security", "max-age=63072000")
		switch {
		case !s.rates.allow(r.RemoteAddr, s.env.Now(), 1):
			s.refuse(w, errTooFast)
		case "https://"+strings.ToLower(r.Host) != string(s.chain.policy().Page):
			http.Error(w, "this is not the mobile approval server's URL", http.StatusMisdirectedRequest)
		case r.ContentLength > maxBody:
			http.Error(w, "the request is too large", http.StatusRequestEntityTooLarge)
		default:
			r.Body = http.MaxBytesReader(w, r.Body, maxBody)
			next.ServeHTTP(w, r)
		}
	})
}

// admitUnauthenticated applies the rate and concurrency limits for checking an unauthenticated client's signature.
func (s *server) admitUnauthenticated(r *http.Request) (release func(), err error) {
	if !s.rates.allow(r.RemoteAddr, s.env.Now(), signInWeight) {
		return nil, errTooFast
	}
	ctx, cancel := context.WithTimeout(r.Context(), readTimeout)
	defer cancel()
	return takeSlot(ctx, s.strangers)
}

// reply is the JSON response to page.js at each step of signing with a passkey.
type reply struct {
	// These fields are set when the server asks the browser to sign something with a passkey, or to create a passkey.
	Challenge  []byte           `json:"challenge,omitzero"`
	Ticket     string           `json:"ticket,omitzero"`     // the browser sends this back with the signature
	Person     statement.Person `json:"person,omitzero"`     // the user to create a passkey for
	Credential []byte           `json:"credential,omitzero"` // the ID of the only passkey that may sign

	Reload      bool   `json:"reload,omitzero"`
	Location    string `json:"location,omitzero"`
	Message     string `json:"message,omitzero"`
	Fingerprint string `json:"fingerprint,omitzero"`
}

// step returns the handler for one step of signing with a passkey. It reads the whole form first, so that a slow client
// cannot hold a concurrency slot.
func (s *server) step(do func(http.ResponseWriter, *http.Request) (reply, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if err := r.ParseForm(); err != nil {
			s.refuse(w, broker.Refusef(broker.Invalid, "", "cannot read the form: %w", err))
			return
		}

		ctx, cancel := context.WithTimeout(r.Context(), answerTimeout)
		defer cancel()
		switch answer, err := do(w, r.WithContext(ctx)); {
		case errors.Is(err, errSignedOut):
			writeReply(w, http.StatusForbidden, reply{Reload: true})
		case err != nil:
			s.refuse(w, err)
		default:
			writeReply(w, http.StatusOK, answer)
		}
	}
}

func (s *server) refuse(w http.ResponseWriter, err error) {
	status, message := s.explain(err)
	if errors.Is(err, errTooFast) {
		status = http.StatusTooManyRequests
		w.Header().Set("Retry-After", "60")
	}
	writeReply(w, status, reply{Message: message})
}

// explain returns the HTTP status and the message for an error. It leaves out hints, which are meant for a terminal.
func (s *server) explain(err error) (status int, message string) {
	if broker.KindOf(err) == "" {
		s.log.Error("cannot handle a request", "error", err)
		return http.StatusInternalServerError, "internal error; see the mobile approval server's log for details"
	}
	status, problem := api.ProblemOf(err)
	return status, problem.Message
}

func writeReply(w http.ResponseWriter, status int, answer reply) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.MarshalWrite(w, answer) // writing fails only if the browser has disconnected
}

// field decodes a base64 form field. It ignores errors, because the code that parses the bytes rejects truncated data.
func field(r *http.Request, name string) []byte {
	data, _ := base64.StdEncoding.DecodeString(r.PostFormValue(name))
	return data
}
