package web

import (
	"net/url"
	"strconv"
	"testing"
)

func TestWebUIRunsOneActionAtATimeAndLimitsActionHistory(t *testing.T) {
	all := actions{byID: map[int]action{}}
	for range maxActions + 1 {
		id, begun := all.begin(action{})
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
