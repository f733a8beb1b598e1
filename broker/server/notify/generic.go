package notify

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

var (
	genericOptions = []string{"contenttype", "disabletls", "template", "title", "titlekey", "messagekey", "method"}
	innerCapital   = regexp.MustCompile(`([^-])([A-Z])`)
)

// openGeneric parses generic://HOST/PATH and generic+https://HOST/PATH, which receive the message as plain text or
// JSON. In the query, @NAME sets a header, $NAME sets a JSON field, and __OPTION passes OPTION to the receiver instead
// of interpreting it.
func openGeneric(c *caller, u *url.URL, _ options) (channel, error) {
	o := options{}
	header := http.Header{}
	fields := map[string]string{}
	query := url.Values{}
	for name, values := range u.Query() {
		switch bare := strings.TrimPrefix(name, "__"); {
		case slices.Contains(genericOptions, name):
			o[name] = values[0]
		case slices.Contains(genericOptions, bare):
			query[bare] = values
		case len(name) > 1 && name[0] == '@':
			dashed := innerCapital.ReplaceAllString(innerCapital.ReplaceAllString(name[1:], "$1-$2"), "$1-$2")
			header.Set(dashed, values[0])
		case len(name) > 1 && name[0] == '$':
			fields[name[1:]] = values[0]
		default:
			query[name] = values
		}
	}

	if u.Host == "" || !slices.Contains([]string{"", "json", "JSON"}, o["template"]) {
		return channel{}, errors.New("expected generic+https://HOST/PATH, with no template or with template=json")
	}
	hook := url.URL{Scheme: "https", User: u.User, Host: u.Host, Path: u.Path, RawPath: u.RawPath, RawQuery: query.Encode()}
	if u.Scheme == "generic+http" || (u.Scheme == "generic" && o.yes("disabletls")) {
		hook.Scheme = "http"
	}

	contentType := "text/plain"
	if o["template"] != "" {
		contentType = cmp.Or(o["contenttype"], "application/json")
	}
	for _, name := range []string{"Content-Type", "Accept"} {
		header.Set(name, cmp.Or(header.Get(name), contentType))
	}

	return channel{markup: markdown, post: func(ctx context.Context, _ string, p post) (err error) {
		body := []byte(p.text())
		if o["template"] != "" {
			fields[cmp.Or(o["messagekey"], "message")] = p.text()
			if body, err = marshal(fields); err != nil {
				return err
			}
		}
		a, err := c.call(ctx, cmp.Or(o["method"], http.MethodPost), hook.String(), header, body)
		// Treat the redirects 302 and 303 as permanent failures. The receiver may have processed the message before it
		// redirected, so each retry could create a duplicate.
		return c.verdict(reply{answer: a}, err, true, http.StatusFound, http.StatusSeeOther, http.StatusRequestEntityTooLarge)
	}}, nil
}
