package notify

import (
	"errors"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"pim-ssh/broker/brokertest"
)

// eachHTTPSender runs a test with a chat, a signed webhook and a SIEM export, all at the mock bot.corp.example.
func eachHTTPSender(t *testing.T, test func(*testing.T, testChat)) {
	hook := Endpoint{Name: "a", URL: "https://bot.corp.example/in", SigningKey: "secret", Authorization: "secret"}
	chat := Endpoint{Name: "a", URL: "generic+https://bot.corp.example/in", Authorization: "secret"}
	for name, prepare := range map[string]func(credentials) (route, error){
		"chat": Destination{Endpoint: chat}.route, "webhook": Destination{Endpoint: hook}.route, "SIEM": SIEMExport{Endpoint: hook}.route,
	} {
		t.Run(name, func(t *testing.T) {
			r, err := prepare(credential(t, chatKey))
			if err != nil {
				t.Fatal(err)
			}
			mock := &chatMock{}
			outside.Store(mock)
			t.Cleanup(func() { outside.Store(nil) })
			test(t, testChat{mock, t, r.sender})
		})
	}
}

// redirect makes the mock redirect requests for the configured URL, and answer all others with a fixed body. It returns
// the list in which it collects those other requests.
func (c testChat) redirect(status int, to, said string) *[]string {
	var followed []string
	c.with(func() {
		c.intercept = func(w http.ResponseWriter, r *http.Request) {
			if r.Host+r.URL.Path == "bot.corp.example/in" {
				w.Header().Set("Location", to)
				w.WriteHeader(status)
				return
			}
			followed = append(followed, c.raw)
			io.WriteString(w, said)
		}
	})
	return &followed
}

func TestRedirectToAnotherServerIsNotFollowed(t *testing.T) {
	eachHTTPSender(t, func(t *testing.T, c testChat) {
		for _, server := range []string{"https://other.corp.example", "https://bot.corp.example:8443", "http://bot.corp.example"} {
			for _, status := range []int{http.StatusTemporaryRedirect, http.StatusPermanentRedirect} {
				followed := c.redirect(status, server+"/next?key="+chatKey, "")
				if err := c.fail(false, requestMessage(1, "")); !strings.Contains(err.Error(), "if you trust "+server+", use it in url") {
					t.Errorf("%d to %s: %v", status, server, err)
				}
				c.with(func() {
					if len(*followed) > 0 {
						t.Errorf("%d to %s was followed: %q", status, server, *followed)
					}
				})
			}
		}
	})
}

func TestARedirectOnTheSameServerKeepsTheMessage(t *testing.T) {
	eachHTTPSender(t, func(t *testing.T, c testChat) {
		followed := c.redirect(http.StatusPermanentRedirect, "/next", "")
		c.deliver(requestMessage(1, "INC-1"))
		c.with(func() {
			got := strings.Join(*followed, "\n")
			if len(*followed) != 1 || !strings.Contains(got, "INC-1") || !strings.Contains(got, chatKey) || strings.Contains(got, "Referer") {
				t.Errorf("the new URL got %q", *followed)
			}
		})
	})
}

func TestRedirectThatLosesMessageDoesNotCountAsDelivery(t *testing.T) {
	eachHTTPSender(t, func(t *testing.T, c testChat) {
		c.redirect(http.StatusMovedPermanently, "/next", "") // it would turn POST into GET
		c.fail(false, requestMessage(1, ""))
		c.redirect(http.StatusTemporaryRedirect, "/in", "") // a loop
		c.fail(false, requestMessage(1, ""))
		c.redirect(http.StatusTemporaryRedirect, "/login", "<html>Log in</html>")
		if err := c.fail(false, requestMessage(1, "")); !errors.Is(err, errRedirectedToPage) {
			t.Error(err)
		}
	})
}

func TestRedirectToAnotherHostOrPortOrToPlainHTTPCountsAsAnotherServer(t *testing.T) {
	for pair, want := range map[string]bool{
		"https://a.example https://A.example:443/x": true,
		"http://a.example:80 http://a.example":      true,
		"http://a.example https://a.example":        true,
		"https://a.example http://a.example:443":    false,
		"https://a.example https://b.a.example":     false,
		"http://a.example https://b.example":        false,
		"http://a.example http://a.example:81":      false,
	} {
		first, second, _ := strings.Cut(pair, " ")
		from, _ := url.Parse(first)
		to, _ := url.Parse(second)
		if isSameServer(from, to) != want {
			t.Errorf("%s: want %v", pair, want)
		}
	}
}

func TestHTTPClientClosesConnectionIfServerNeverAnswers(t *testing.T) {
	brokertest.CheckClosesSilentConnection(t, newHTTPSender(nil, "", nil).client)
}
