package notify

import (
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// startTokenEndpoint follows RFC 6749, sections 4.4, 5 and 6. It numbers its tokens, and rotates the refresh token.
func startTokenEndpoint(t *testing.T, grant, expiresIn string) (options string) {
	var issued atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		field := r.PostFormValue
		if field("grant_type") != grant || field("client_id") != "app" || field("client_secret") != "hunter+2" ||
			field("scope") != "smtp" || (grant == "refresh_token" && field(grant) != fmt.Sprint("refresh", issued.Load())) {
			http.Error(w, fmt.Sprintf(`{"error":"invalid_client","error_description":%q}`, r.PostForm.Encode()), 400)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"access_token":"access%d","refresh_token":"refresh%[1]d","expires_in":%s}`, issued.Add(1), expiresIn)
	}))
	t.Cleanup(server.Close)
	return "&auth=oauth2&clientid=app&scope=smtp&tokenurl=" + server.URL
}

func TestMailRenewsItsOAuthToken(t *testing.T) {
	for _, c := range []struct{ grant, options, expiresIn string }{
		{"client_credentials", "", "3600"},
		{"refresh_token", "&refreshtoken=refresh0", `"3600"`},
	} {
		to, listener := listenForMail(t, "pim%40test@", startTokenEndpoint(t, c.grant, c.expiresIn)+"&clientsecret=hunter+2"+c.options)
		replies := make(chan string, 1)
		heard := make(chan string, 1)
		go serveEach(listener, func(conn net.Conn) { heard <- smtpScript{"AUTH": <-replies}.serve(conn) })
		for i, step := range []struct {
			after              time.Duration
			token, reply, want string
		}{
			{0, "access1", "235 ok", "<nil>"},
			{time.Minute, "access1", "235 ok", "<nil>"},
			{59 * time.Minute, "access2", "235 ok", "<nil>"},
			{0, "access2", "334 e30=|535 access2 is revoked", "535 *** is revoked"},
			{0, "access3", "235 ok", "<nil>"},
		} {
			tokens := to.(*mailer).tokens
			tokens.expiry = tokens.expiry.Add(-step.after)
			replies <- step.reply
			if _, err := to.send(t.Context(), mailBatch(1, "")); !strings.Contains(fmt.Sprint(err), step.want) || errors.Is(err, errRejected) {
				t.Fatalf("%s, step %d: %v", c.grant, i, err)
			}
			login := base64.StdEncoding.EncodeToString([]byte("user=pim@test\x01auth=Bearer " + step.token + "\x01\x01"))
			if said := <-heard; !strings.Contains(said, "AUTH XOAUTH2 "+login+"\n") {
				t.Fatalf("%s, step %d: want %s in:\n%s", c.grant, i, step.token, said)
			}
		}
	}
}

func TestMailIsRetriedWhileOAuthClientSecretIsWrong(t *testing.T) {
	to, listener := listenForMail(t, "pim@", startTokenEndpoint(t, "refresh_token", "60")+"&clientsecret=hunter+3&refreshtoken=refresh0")
	_, _, err := sendTo(t, to, listener, mailBatch(1, ""), smtpScript{})
	if got := fmt.Sprint(err); errors.Is(err, errRejected) || !strings.Contains(got, "invalid_client") ||
		strings.Contains(got, "hunter") || strings.Contains(got, "refresh0") {
		t.Error(err)
	}
}

func TestOAuthFailureNamesItsCauseAndNoSecret(t *testing.T) {
	elsewhere := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		t.Error("the credentials followed a redirect to another server")
	}))
	defer elsewhere.Close()
	for want, respond := range map[string]http.HandlerFunc{
		"redirects to another server": http.RedirectHandler(elsewhere.URL, http.StatusTemporaryRedirect).ServeHTTP,
		"missing access_token":        func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"id_token":"hunter2"}`) },
		"EOF":                         func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
		"503 Service Unavailable: ***": func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, strings.Repeat("hunter2 ", 1<<18), http.StatusServiceUnavailable)
		},
	} {
		server := httptest.NewServer(respond)
		tokens := tokenSource{client: oauthClient{tokenURL: server.URL + "/?key=hunter3", id: "app", secret: "hunter2"}}
		_, err := tokens.get(t.Context())
		server.Close()
		if got := fmt.Sprint(err); !strings.Contains(got, want) || strings.Contains(got, "hunter") || len(got) > 2*maxError {
			t.Errorf("want %q, got %.1000s", want, got)
		}
	}
}
