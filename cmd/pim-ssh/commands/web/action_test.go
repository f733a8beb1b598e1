package web

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"time"
)

func TestWebUIRunsOneActionAtATimeAndLimitsActionHistory(t *testing.T) {
	all := actions{byID: map[int]action{}}
	for n := range maxActions + 1 {
		id, begun := all.begin(action{submitted: strconv.Itoa(n)})
		if running, second := all.begin(action{}); !begun || second || running != id {
			t.Fatalf("action %d: begun %t, a second one %t", id, begun, second)
		}
		all.change(id, func(a *action) { a.Done = true })
	}
	_, oldest := all.get("1")
	_, newest := all.get(strconv.Itoa(maxActions + 1))
	if oldest || !newest || len(all.byID) != maxActions {
		t.Errorf("the oldest is known: %t, the newest: %t, %d in all", oldest, newest, len(all.byID))
	}
}

func TestLinkBackToFormOmitsTOTPCode(t *testing.T) {
	got := backTo(form{view: "request", key: "id"}, url.Values{"id": {"r-a"}, "why": {"a&b"}, "totp": {"123456"}})
	if want := "request?id=r-a&why=a%26b"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestDoubleClickStartsOneActionAndShowsItsResult(t *testing.T) {
	s := &server{}
	s.actions.byID = map[int]action{}
	first := action{submitted: "ask?why=lag", began: time.Now(), settled: make(chan struct{})}
	close(first.settled)
	s.actions.begin(first)
	post := func(why string) string {
		w := httptest.NewRecorder()
		r := httptest.NewRequest(http.MethodPost, "/ask", strings.NewReader("why="+why))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		s.post(t.Context(), w, r, form{path: "ask", view: "ask"})
		return w.Header().Get("Location")
	}
	if same, other := post("lag"), post("other"); same != "action?n=1" || !strings.Contains(other, "busy=1") {
		t.Errorf("the same form leads to %s, and another to %s", same, other)
	}

	s.actions.change(1, func(a *action) { a.Done = true })
	if _, begun := s.actions.begin(first); begun {
		t.Error("the second click repeats an action that was done quickly")
	}
	first.began = first.began.Add(doubleClick)
	if _, begun := s.actions.begin(first); !begun {
		t.Error("the form cannot be submitted again later")
	}
}
