package notify

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func librarySender(t *testing.T, address string) (sender, error) {
	r, err := Destination{URL: address}.route(credentials(t.TempDir()))
	return r.sender, err
}

func TestOptionsThatEarlierReleasesIgnoredAreStillIgnored(t *testing.T) {
	defer outside.Store(nil)
	for address, want := range map[string]string{
		"rocketchat://slack.com/a/b?disabletls=yes&unknown=1":    "/hooks/a/b",
		"zulip://bot%40corp:key@slack.com?stream=ops&unknown=1":  "to=ops",
		"pushover://shoutrrr:key@user/?priority=2&title=pim-ssh": "title=pim-ssh",
		"pushover://shoutrrr:key@user/?Priority=9":               "priority=0",
		"pushover://shoutrrr:key@user/?priority=1":               "priority=1",
	} {
		requests := make(chan string, 10)
		outside.Store(&chatMock{serve: func(_ *chatMock, r *http.Request, body []byte) (int, string) {
			requests <- r.URL.Path + " " + string(body)
			return 200, `{"status":1,"result":"success","success":true}`
		}})
		s, err := librarySender(t, address)
		if err == nil {
			_, err = s.send(t.Context(), []message{{}})
		}
		var last string
		for len(requests) > 0 {
			last = <-requests
		}
		if err != nil || !strings.Contains(last, want) || strings.Contains(last, "priority=2") {
			t.Errorf("%s: sent %q, want %q: %v", address, last, want, err)
		}
	}
	for _, address := range []string{"notifiarr://key?unknown=1", "notifiarr+https://notifiarr.com/api/v1/notification/passthrough/key?unknown=1"} {
		if _, err := librarySender(t, address); err != nil {
			t.Errorf("%s: %v", address, err)
		}
	}
}

func TestSecretMistakenForURLOptionIsNotShownInError(t *testing.T) {
	_, err := librarySender(t, "lark://open.larksuite.com/token?AbCdEfGh12")
	if err == nil || strings.Contains(strings.ToLower(err.Error()), "abcdefgh12") {
		t.Errorf("got %v", err)
	}
}

func TestTimeoutInNotificationLibraryGivesAReadableError(t *testing.T) {
	ctx, cancel := context.WithDeadline(t.Context(), time.Time{})
	defer cancel()
	s, err := librarySender(t, "pushover://shoutrrr:key@user/")
	if err == nil {
		_, err = s.send(ctx, []message{{}})
	}
	if err == nil || !strings.Contains(err.Error(), "no answer") {
		t.Errorf("got %v", err)
	}
}

func TestCallToNotificationLibraryIsCancelledWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	hungUp := make(chan struct{})
	silent := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body) // the server notices a closed connection only after the body
		cancel()
		<-r.Context().Done()
		close(hungUp)
	}))
	defer silent.Close()

	s, err := librarySender(t, "bark://:key@"+silent.Listener.Addr().String()+"/?scheme=http")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.send(ctx, []message{{}}); err == nil || ctx.Err() == nil {
		t.Fatalf("got %v", err)
	}
	<-hungUp
}

func TestNotificationLibraryStillFollowsRedirectToAnotherHost(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if port, isFirst := strings.CutPrefix(r.Host, "127.0.0.1"); isFirst {
			http.Redirect(w, r, "http://localhost"+port+r.URL.Path, http.StatusTemporaryRedirect)
			return
		}
		_, _ = io.WriteString(w, `{"code":200}`)
	}))
	defer server.Close()

	s, err := librarySender(t, "bark://:key@"+server.Listener.Addr().String()+"/?scheme=http")
	if err == nil {
		_, err = s.send(t.Context(), []message{{}})
	}
	if err != nil {
		t.Error(err)
	}
}
