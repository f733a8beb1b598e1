package notify

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strings"
)

// options holds the query parameters of a service URL, with lower-case names. The URL formats are those of the shoutrrr
// library, for compatibility with existing configurations.
type options map[string]string

func optionsOf(u *url.URL) options {
	o := options{}
	for name, values := range u.Query() {
		o[strings.ToLower(name)] = values[0]
	}
	return o
}

// check rejects any option that is not in the given space-separated list. An empty list allows all options. The error
// omits the option's name, which may be a secret.
func (o options) check(known string) error {
	for name := range o {
		if known != "" && !slices.Contains(strings.Fields(known), name) {
			return fmt.Errorf("the URL has an unknown option: expected %s", strings.ReplaceAll(known, " ", ", "))
		}
	}
	return nil
}

func (o options) has(name string) bool {
	_, has := o[name]
	return has
}

// get returns the first non-empty value among an option's alternative names.
func (o options) get(names ...string) (value string) {
	for _, name := range names {
		value = cmp.Or(value, o[name])
	}
	return value
}

func (o options) list(names ...string) []string {
	return strings.FieldsFunc(o.get(names...), func(c rune) bool { return c == ',' || c == ' ' })
}

func (o options) yes(name string) bool {
	return slices.Contains([]string{"true", "1", "yes", "y"}, strings.ToLower(o[name]))
}

func (o options) no(name string) bool {
	return slices.Contains([]string{"false", "0", "no", "n"}, strings.ToLower(o[name]))
}

// origin returns the scheme and host of a self-hosted server.
func (o options) origin(u *url.URL) string {
	if o.yes("disabletls") || o["scheme"] == "http" {
		return "http://" + u.Host
	}
	return "https://" + u.Host
}
