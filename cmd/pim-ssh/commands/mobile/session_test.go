package mobile

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

func TestUnauthenticatedVisitorSeesSameLoginPageForEveryPath(t *testing.T) {
	s := newSite(t, nil)
	_, link := s.fileRequest("db-admin", "INC-42 replica lag")
	stranger := s.phone("mallory")
	first := stranger.get(link)
	wantText(t, first, signInButton, "!alice", "!"+link)
	for _, path := range []string{"/", "/access", "/r/r-" + strings.Repeat("a", 26), "/r/nonsense"} {
		if response, body := stranger.do(http.MethodGet, path, "", nil); body != first || response.StatusCode != http.StatusOK {
			t.Errorf("%s differs from a request's link: %s\n%s", path, response.Status, body)
		}
	}
	for _, path := range []string{link, link + "/draft", "/r/nonsense/draft"} {
		if _, body := stranger.do(http.MethodPost, path, "action=deny", nil); body != `{"reload":true}` {
			t.Errorf("POST %s: %s", path, body)
		}
	}
	subdomain := brokertest.Passkey("bob")
	unverified := brokertest.Passkey("bob")
	subdomain.Origin = "https://sub." + brokertest.Page.Host()
	unverified.Flags = signtest.Presence
	for name, key := range map[string]signtest.Passkey{"unlisted": stranger.key, "subdomain": subdomain, "unverified": unverified} {
		stranger.key = key
		if got := stranger.tap("/sign-in", nil); got.Message != errUnlisted.Error() {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestLoginSessionSurvivesAServerRestartButEndsAfterTwelveHours(t *testing.T) {
	s := newSite(t, nil)
	_, link := s.fileRequest("db-admin", "INC-42 replica lag")
	bob := s.signedIn("bob")
	s.passed.Add(statement.MaxSession - 600)
	draft := bob.post(link+"/draft", url.Values{"action": {"approve"}})
	s.stopPage()
	s.startPage()
	wantText(t, bob.follow(bob.sign(link, draft)), "Approved by you")
	s.passed.Add(600)
	wantText(t, bob.get(link), signInButton, "!alice")
	wantText(t, bob.press(link, "revoke"), "reload")
	if got := bob.tap("/sign-in", nil); !got.Reload {
		t.Errorf("one tap on the second day: %+v", got)
	}
	wantText(t, bob.get(link), revokeButton)
}

func TestCookiesAreHostOnlyAndClearedAtLogout(t *testing.T) {
	s := newSite(t, nil)
	bob := s.signedIn("bob")
	cookies := bob.http.Jar.Cookies(must(url.Parse(string(brokertest.Page))))
	if len(cookies) != 2 {
		t.Fatalf("cookies: %v", cookies)
	}
	for _, cookie := range cookies {
		if !strings.HasPrefix(cookie.Name, "__Host-") || len(cookie.Value) > 3000 {
			t.Errorf("%s has %d bytes; browsers keep 4096", cookie.Name, len(cookie.Value))
		}
	}
	bob.http.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	response, _ := bob.do(http.MethodPost, "/sign-out", "", nil)
	wantText(t, response.Header.Get("Set-Cookie"), "Secure", "HttpOnly", "SameSite=Lax", "Path=/", "!Domain")
	wantText(t, bob.get("/"), signInButton)
}

func TestAnotherPasskeyInTheSameBrowserSignsInAsItsOwner(t *testing.T) {
	p := newSite(t, nil).signedIn("bob")
	p.key = brokertest.Passkey("carol")
	wantText(t, p.tap("/sign-in", nil).Message, "carol")
	p.tap("/sign-in", nil)
	wantText(t, p.get("/"), "carol", "!bob")
}

func TestPasskeyStopsWorkingAsSoonAsItIsBlockedOrRemovedFromThePolicy(t *testing.T) {
	s := newSite(t, nil)
	_, link := s.fileRequest("db-admin", "INC-42 replica lag")
	bob := s.signedIn("bob")
	carol := s.signedIn("carol")
	draft := bob.post(link+"/draft", url.Values{"action": {"approve"}})
	s.file(s.Sign(statement.Block{Head: s.Head(statement.KindBlock, "dave"), Of: "bob", Keys: []statement.Key{bob.key.Key()},
		Why: "the phone was stolen"}, "dave"))
	wantText(t, bob.follow(bob.sign(link, draft)), "reload")
	wantText(t, bob.get(link), signInButton, "!alice")
	wantText(t, bob.tap("/sign-in", nil).Message, "blocked")

	wantText(t, carol.get(link), approveButton)
	s.listPasskeys("carol")
	wantText(t, carol.get(link), signInButton, "!alice")
	wantText(t, carol.tap("/sign-in", nil).Message, errUnlisted.Error())
}

func TestLoginErrorMentionsClockIfMobileServerClockIsWrong(t *testing.T) {
	s := newSite(t, nil)
	bob := s.signedIn("bob")
	s.skew.Store(600)
	wantText(t, bob.tap("/sign-in", nil).Message, "clock")
}

func TestMobileServerShowsNoStaleDataWhenBrokersAreDown(t *testing.T) {
	s := newSite(t, nil)
	_, link := s.fileRequest("db-admin", "INC-42 replica lag")
	bob := s.signedIn("bob")
	wantText(t, bob.get(link), "alice")
	s.stopBroker()
	response, body := bob.do(http.MethodGet, link, "", nil)
	if response.StatusCode != http.StatusServiceUnavailable {
		t.Error(response.Status)
	}
	wantText(t, body, "broker", "!alice", "!"+signInButton)
	wantText(t, s.phone("mallory").get(link), signInButton)
}
