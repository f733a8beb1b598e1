package notify

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json/jsontext"
	"errors"
	"maps"
	"net/http"
	"net/url"
	"path"
	"strconv"
	"strings"

	"pim-ssh/broker/policy"
)

// This file implements the mobile push services: ntfy, Gotify and Join.

// openNtfy reads ntfy://USER:PASSWORD@HOST/TOPIC.
func openNtfy(c *caller, u *url.URL, o options) (channel, error) {
	if u.Host == "" || strings.Trim(u.Path, "/") == "" {
		return channel{}, errors.New("expected ntfy://HOST/TOPIC")
	}
	return channel{markup: unlinked, post: func(ctx context.Context, _ string, p post) error {
		header := http.Header{"Content-Type": {"text/plain; charset=utf-8"}, "Title": {p.title},
			"Click": {cmp.Or(o["click"], p.link())}, "Delay": {o.get("delay", "at", "in")}}
		for _, name := range []string{"priority", "tags", "actions", "attach", "filename", "email", "icon"} {
			header.Set(name, o[name])
		}
		for _, name := range []string{"cache", "firebase"} {
			if o.no(name) {
				header.Set(name, "no")
			}
		}
		if o["priority"] == "" && p.severity() == policy.Critical {
			header.Set("Priority", "max")
		}
		if password, _ := u.User.Password(); u.User != nil {
			header.Set("Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(u.User.Username()+":"+password)))
		}
		maps.DeleteFunc(header, func(_ string, values []string) bool { return values[0] == "" })

		a, err := c.call(ctx, http.MethodPost, o.origin(u)+u.EscapedPath(), header, []byte(p.body))
		r := readReply(a)
		return c.verdict(r, err, r.ID != nil, aboutMessage...)
	}}, nil
}

type gotifyMessage struct {
	Title    string         `json:"title"`
	Message  string         `json:"message"`
	Priority int            `json:"priority"`
	Extras   jsontext.Value `json:"extras,omitzero"`
}

// Gotify priorities. The app makes a sound at gotifyOrdinary, and also shows a banner at gotifyCritical and above.
const gotifyOrdinary, gotifyCritical = 5, 8

// openGotify reads gotify://HOST/PATH/TOKEN.
func openGotify(c *caller, u *url.URL, o options) (channel, error) {
	dir, token := path.Split(strings.TrimSuffix(u.EscapedPath(), "/"))
	priority, err := strconv.Atoi(cmp.Or(o["priority"], strconv.Itoa(gotifyOrdinary)))
	m := gotifyMessage{Priority: priority}
	k := unlinked
	if o["extras"] != "" {
		m.Extras = jsontext.Value(o["extras"])
		k = markdown // Gotify's "extras" option can turn on Markdown, so escape the text for that
	}
	if u.Host == "" || token == "" || err != nil || (m.Extras != nil && !m.Extras.IsValid()) {
		return channel{}, errors.New("expected gotify://HOST/TOKEN; priority must be a number, and extras must be JSON")
	}

	return channel{markup: k, post: func(ctx context.Context, _ string, p post) error {
		m.Title = p.title
		m.Message = p.body
		if o["priority"] == "" && p.severity() == policy.Critical {
			m.Priority = gotifyCritical
		}
		r, err := c.postJSON(ctx, o.origin(u)+dir+"message", http.Header{"X-Gotify-Key": {token}}, m)
		return c.verdict(r, err, r.ID != nil, aboutMessage...)
	}}, nil
}

// openJoin parses join://shoutrrr:KEY@join/?devices=DEVICE. The Join service returns status 200 even when it fails.
func openJoin(c *caller, u *url.URL, o options) (channel, error) {
	key, _ := u.User.Password()
	if key == "" || o["devices"] == "" {
		return channel{}, errors.New("expected join://:KEY@join/?devices=DEVICE")
	}
	return channel{markup: unlinked, post: func(ctx context.Context, _ string, p post) error {
		query := url.Values{"apikey": {key}, "deviceIds": {o["devices"]}, "title": {p.title}, "text": {p.body}}
		if o["icon"] != "" {
			query.Set("icon", o["icon"])
		}
		a, err := c.call(ctx, http.MethodPost, "https://joinjoaomgcd.appspot.com/_ah/api/messaging/v1/sendPush?"+query.Encode(),
			http.Header{"Content-Type": {"text/plain"}}, nil)
		r := readReply(a)
		return c.verdict(r, err, r.Success)
	}}, nil
}
