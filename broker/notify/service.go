package notify

import (
	"context"
	"errors"
	"fmt"
	"net/textproto"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/nicholas-fedor/shoutrrr/pkg/router"
	"github.com/nicholas-fedor/shoutrrr/pkg/types"

	"pim-ssh/broker/policy"
)

// personMark in a URL makes it an address for each person.
const personMark = "{person}"

// service sends text to mail, chat or a pager, by a URL of shoutrrr.
type service struct {
	url, scheme string
	secrets     *strings.Replacer
	shared      atomic.Pointer[types.Service] // kept, because Matrix logs in each time that one is made
	calls       atomic.Int32                  // that have not returned
}

const maxCalls = 64

var (
	urlWord    = regexp.MustCompile(`[^/:@?&=,]{6,}`)
	otherMark  = regexp.MustCompile(`\{\w{1,10}\}`)
	mailFields = regexp.MustCompile(`(?i)[?&](from(address)?|to(addresses)?)=`)
)

func newService(address string) (*service, error) {
	parsed, err := url.Parse(strings.ReplaceAll(address, personMark, "x"))
	if err != nil {
		return nil, errors.New("the URL is malformed: write special characters of a password as %XX")
	}
	scheme, _, _ := strings.Cut(parsed.Scheme, "+")
	if known := new(router.ServiceRouter).ListServices(); !slices.Contains(known, scheme) {
		slices.Sort(known)
		return nil, fmt.Errorf("want a URL of https, %s", strings.Join(known, ", "))
	}
	if query := strings.ToLower(parsed.RawQuery); strings.Contains(query, "usehtml") ||
		strings.Contains(query, "parsemode") {
		return nil, errors.New("usehtml and parsemode would turn people's text into markup: remove them")
	}
	if mark := otherMark.FindString(strings.ReplaceAll(address, personMark, "")); mark != "" {
		return nil, fmt.Errorf("unknown placeholder %s in the URL: want %s", mark, personMark)
	}
	if scheme == "smtp" && len(mailFields.FindAllString(address, -1)) < 2 {
		return nil, errors.New("want smtp://HOST/?from=ADDRESS&to=ADDRESS")
	}
	decoded, _ := url.PathUnescape(address)
	password, _ := parsed.User.Password()
	var hidden []string
	for _, word := range append([]string{password}, urlWord.FindAllString(address+"/"+decoded, -1)...) {
		if word != "" && (word != parsed.Hostname() || !strings.Contains(word, ".")) {
			hidden = append(hidden, word, "***")
		}
	}
	return &service{url: address, scheme: scheme, secrets: strings.NewReplacer(hidden...)}, nil
}

// quotedURL matches the URLs in errors. A service makes them of the secrets, in forms that the address does not have.
var quotedURL = regexp.MustCompile(`[a-z+]+://[^\s"]+`)

func (s *service) send(ctx context.Context, batch []message) (int, error) {
	if err := s.callInTime(ctx, batch); err != nil {
		return 0, err
	}
	return len(batch), nil
}

func (s *service) callInTime(ctx context.Context, batch []message) error {
	if s.calls.Load() >= maxCalls {
		return errors.New("the receiver keeps connections open without an answer: restart it")
	}
	s.calls.Add(1)
	done := make(chan error, 1)
	go func() { // shoutrrr takes no context; this ends with its connection
		defer s.calls.Add(-1)
		done <- s.call(batch)
	}()
	select {
	case <-ctx.Done():
		return fmt.Errorf("no answer within %v", sendTimeout)
	case err := <-done:
		if err == nil {
			return nil
		}
		text := s.secrets.Replace(quotedURL.ReplaceAllString(err.Error(), "URL"))
		if reply := (*textproto.Error)(nil); errors.As(err, &reply) && reply.Code >= 550 && reply.Code <= 553 &&
			strings.Contains(text, "RCPT") {
			return fmt.Errorf("%w: %s", errRejected, text)
		}
		return errors.New(text)
	}
}

func (s *service) call(batch []message) (err error) {
	defer func() { // a fault in the library must not stop the broker
		if cause := recover(); cause != nil {
			err = fmt.Errorf("%s: %v", s.scheme, cause)
		}
	}()
	to := s.shared.Swap(nil)
	if to == nil {
		made, err := new(router.ServiceRouter).Locate(strings.ReplaceAll(s.url, personMark, string(batch[0].to)))
		if err != nil {
			return fmt.Errorf("check the URL against shoutrrr's manual: %w", err)
		}
		to = &made
	}
	title, body := compose(batch, s.scheme)
	params := types.Params{}
	switch s.scheme {
	case "smtp":
		params.SetTitle(title)
	case "pagerduty":
		params["dedup_key"] = "pim-ssh-" + batch[0].ID
		for _, m := range batch {
			if m.Severity.AtLeast(policy.Severity(params["severity"])) {
				params["severity"] = string(m.Severity)
			}
		}
	}
	if err = (*to).Send(title+"\n"+body, &params); err == nil && batch[0].to == "" {
		s.shared.Store(to)
	}
	return err
}
