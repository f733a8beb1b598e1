package notify

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/nicholas-fedor/shoutrrr/pkg/router"
	"github.com/nicholas-fedor/shoutrrr/pkg/types"

	"pim-ssh/broker/statement"
)

// service sends through the shoutrrr library, to services that we do not implement ourselves. The library reports
// failures, but not Retry-After.
type service struct {
	url, scheme string
	secrets     *strings.Replacer
	calls       atomic.Int32 // number of calls in progress
}

// libraryLimits maps each service that shoutrrr handles to our maximum message size in bytes. The library does not
// split long messages.
var libraryLimits = map[string]int{"bark": 2000, "googlechat": 4000, "hangouts": 4000, "ifttt": 2000, "lark": 4000,
	"notifiarr": 2000, "opsgenie": 4000, "pushbullet": 2000, "pushover": 1024, "rocketchat": 4000, "signal": 2000,
	"wecom": 2048, "zulip": 4000}

// maxCalls limits calls that have not returned, so that a receiver that never answers cannot use up our connections.
const maxCalls = 64

func newService(e Endpoint, address string, u *url.URL) (sender, error) {
	scheme, _, _ := strings.Cut(u.Scheme, "+")
	if e != (Endpoint{Name: e.Name, URL: e.URL, URLCredential: e.URLCredential}) {
		return nil, fmt.Errorf("%s does not support signing_key, authorization, client_cert, server_cert or ca: remove them", scheme)
	}
	secrets := append(secretsOfURL(u, true), urlWord.FindAllString(u.User.Username(), -1)...)
	if host := u.Hostname(); !strings.Contains(host, ".") && host != "localhost" { // some services put their key in the host
		secrets = append(secrets, urlWord.FindAllString(host, -1)...)
	}
	s := &service{url: address, scheme: scheme, secrets: mask(secrets)}
	if strings.Contains(address, personMark) { // the library cannot validate the URL without a real recipient
		return s, nil
	}
	return s, s.call("", func(types.Service) error { return nil })
}

func (s *service) send(ctx context.Context, batch []message) (int, error) {
	if s.calls.Load() >= maxCalls {
		return 0, errors.New("the receiver keeps connections open without answering: restart it")
	}

	k := markdown
	if slices.Contains([]string{"opsgenie", "signal", "pushover"}, s.scheme) {
		k = unlinked
	}
	p := k.fit(batch, "", libraryLimits[s.scheme])
	to := batch[0].to

	s.calls.Add(1)
	done := make(chan error, 1)
	go func() { // shoutrrr cannot be cancelled, so this goroutine lasts until the connection ends
		defer s.calls.Add(-1)
		done <- s.call(to, func(to types.Service) error { return to.Send(p.text(), &types.Params{}) })
	}()

	select {
	case <-ctx.Done():
		return 0, fmt.Errorf("no answer within %v", sendTimeout)
	case err := <-done:
		if err != nil {
			return 0, err
		}
		return len(p.notes), nil
	}
}

// quotedURL matches URLs in the shoutrrr library's error messages, so that they can be removed. The library puts our
// secrets into those URLs, in altered forms that our usual masking would not recognise.
var quotedURL = regexp.MustCompile(`[a-z+]+://[^\s"]+`)

// call runs fn with the library's client for one recipient, and masks secrets in the error.
func (s *service) call(to statement.Person, fn func(types.Service) error) (err error) {
	defer func() {
		// A panic in the library must not crash the broker. Its Zulip client panics on every failed connection.
		if recover() != nil {
			err = fmt.Errorf("the %s client failed without giving a reason: check the URL, and that the server is reachable", s.scheme)
		} else if err != nil {
			err = errors.New(s.secrets.Replace(quotedURL.ReplaceAllString(err.Error(), "URL")))
		}
	}()
	made, err := new(router.ServiceRouter).Locate(strings.ReplaceAll(s.url, personMark, string(to)))
	if err != nil {
		return fmt.Errorf("check the URL against shoutrrr's manual: %w", err)
	}
	return fn(made)
}
