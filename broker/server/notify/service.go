package notify

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/nicholas-fedor/shoutrrr/pkg/services/chat/googlechat"
	"github.com/nicholas-fedor/shoutrrr/pkg/services/chat/lark"
	"github.com/nicholas-fedor/shoutrrr/pkg/services/chat/rocketchat"
	"github.com/nicholas-fedor/shoutrrr/pkg/services/chat/signal"
	"github.com/nicholas-fedor/shoutrrr/pkg/services/chat/wecom"
	"github.com/nicholas-fedor/shoutrrr/pkg/services/chat/zulip"
	"github.com/nicholas-fedor/shoutrrr/pkg/services/incident/opsgenie"
	"github.com/nicholas-fedor/shoutrrr/pkg/services/push/bark"
	"github.com/nicholas-fedor/shoutrrr/pkg/services/push/ifttt"
	"github.com/nicholas-fedor/shoutrrr/pkg/services/push/pushbullet"
	"github.com/nicholas-fedor/shoutrrr/pkg/services/push/pushover"
	"github.com/nicholas-fedor/shoutrrr/pkg/services/specialized/notifiarr"
	"github.com/nicholas-fedor/shoutrrr/pkg/types"

	"pim-ssh/broker/statement"
)

// service sends through the shoutrrr library, to services that we do not implement ourselves. The library reports
// failures, but not Retry-After.
type service struct {
	url, scheme string
	secrets     *strings.Replacer
}

// libraryClient is shoutrrr's client for one service.
type libraryClient interface {
	types.Service
	types.ContextSender
	types.HTTPClientSetter
}

// libraryServices lists the services that shoutrrr handles. We do not use its router, which would link all its other
// services into the broker, with their XMPP and MQTT libraries.
var libraryServices = map[string]struct {
	limit     int // our maximum message size in bytes; the library does not split long messages
	newClient func() libraryClient
}{
	"bark":       {2000, func() libraryClient { return new(bark.Service) }},
	"googlechat": {4000, func() libraryClient { return new(googlechat.Service) }},
	"hangouts":   {4000, func() libraryClient { return new(googlechat.Service) }},
	"ifttt":      {2000, func() libraryClient { return new(ifttt.Service) }},
	"lark":       {4000, func() libraryClient { return new(lark.Service) }},
	"notifiarr":  {2000, func() libraryClient { return new(notifiarr.Service) }},
	"opsgenie":   {4000, func() libraryClient { return new(opsgenie.Service) }},
	"pushbullet": {2000, func() libraryClient { return new(pushbullet.Service) }},
	"pushover":   {1024, func() libraryClient { return new(pushover.Service) }},
	"rocketchat": {4000, func() libraryClient { return new(rocketchat.Service) }},
	"signal":     {2000, func() libraryClient { return new(signal.Service) }},
	"wecom":      {2048, func() libraryClient { return new(wecom.Service) }},
	"zulip":      {4000, func() libraryClient { return new(zulip.Service) }},
}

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
	return s, s.call("", func(libraryClient) error { return nil })
}

func (s *service) send(ctx context.Context, batch []message) (int, error) {
	k := markdown
	if slices.Contains([]string{"opsgenie", "signal", "pushover"}, s.scheme) {
		k = unlinked
	}
	p := k.fit(batch, "", libraryServices[s.scheme].limit)
	if err := s.call(batch[0].to, func(c libraryClient) error { return c.SendContext(ctx, p.text(), nil) }); err != nil {
		return 0, err
	}
	return len(p.notes), nil
}

// quotedURL matches URLs in the shoutrrr library's error messages, so that they can be removed. They may hold our
// secrets, in altered forms that our usual masking would not recognise.
var quotedURL = regexp.MustCompile(`[a-z+]+://[^\s"]+`)

// call runs fn with the library's client for one recipient, and masks secrets in the error.
func (s *service) call(to statement.Person, fn func(libraryClient) error) (err error) {
	defer func() {
		// A panic in the library must not crash the broker.
		if recover() != nil {
			err = fmt.Errorf("the %s client failed without giving a reason: check the URL, and that the server is reachable", s.scheme)
		} else if errors.Is(err, context.DeadlineExceeded) {
			err = errors.New("no answer in time")
		} else if err != nil {
			err = errors.New(s.secrets.Replace(quotedURL.ReplaceAllString(err.Error(), "URL")))
		}
	}()
	client := libraryServices[s.scheme].newClient()
	if s.initialize(client, to) != nil { // the library's error may quote a secret in lower case, which masking would miss
		return fmt.Errorf("the URL is not valid for %s: check it against shoutrrr's manual", s.scheme)
	}
	client.SetHTTPClient(http.DefaultClient) // the library's own client refuses redirects that existing settings may rely on
	return fn(client)
}

func (s *service) initialize(client libraryClient, to statement.Person) error {
	u, err := url.Parse(strings.ReplaceAll(s.url, personMark, string(to)))
	if err != nil {
		return err
	}
	query := u.Query()
	maps.DeleteFunc(query, s.ignores)
	u.RawQuery = query.Encode()

	if u.Scheme != s.scheme {
		custom, isCustom := client.(types.CustomURLService)
		if !isCustom {
			return errors.ErrUnsupported
		}
		if u, err = custom.GetServiceURLFromCustom(u); err != nil {
			return err
		}
	}
	return client.Initialize(u, nil)
}

// ignores reports whether a URL option had no effect in shoutrrr 0.13, whose format we have released. Newer versions
// would refuse such an option, or obey it.
func (s *service) ignores(option string, values []string) bool {
	switch s.scheme {
	case "notifiarr":
		return !slices.Contains([]string{"apikey", "name", "channel", "thumbnail", "image", "color"}, strings.ToLower(option))
	case "pushover":
		priority, _ := strconv.Atoi(values[0])
		return strings.EqualFold(option, "priority") && (priority < -2 || priority > 1)
	case "zulip":
		return option != "stream" && option != "topic"
	}
	return s.scheme == "rocketchat"
}
