package notify

import (
	"errors"
	"net/url"
	"regexp"
	"strings"
)

// ownHosts matches the host names in each service's native webhook URLs.
var ownHosts = map[string]*regexp.Regexp{
	"slack":     regexp.MustCompile(`^hooks\.slack(-gov)?\.com$`),
	"teams":     regexp.MustCompile(`\.(logic\.azure\.(com|us)|api\.powerplatform\.com|webhook\.office\.com)$`),
	"pagerduty": regexp.MustCompile(`^events(\.eu)?\.pagerduty\.com$`),
	"discord":   regexp.MustCompile(`^((canary|ptb)\.)?discord(app)?\.com$`),
}

// withService recognises a service's native webhook URL or key, and prefixes it with the service's scheme. A URL with a
// signing key stays a plain webhook whatever its host, since it may be an Azure Logic App, for example. The exception
// is a Slack incoming webhook, which cannot accept plain webhooks.
func withService(address string, signed bool) string {
	if routingKey.MatchString(address) {
		return "pagerduty:///" + address
	}
	if u, err := url.Parse(address); err == nil && u.Scheme == "https" {
		for name, hosts := range ownHosts {
			if hosts.MatchString(strings.ToLower(u.Hostname())) &&
				(!signed || (name == "slack" && strings.HasPrefix(u.Path, "/services/"))) {
				return name + "+" + address
			}
		}
	}
	return address
}

// ownURL strips the prefix from a URL of the form SERVICE+URL.
func ownURL(u *url.URL) (*url.URL, error) {
	own := *u
	_, own.Scheme, _ = strings.Cut(u.Scheme, "+")
	if own.Host == "" {
		return nil, errors.New("the URL has no host: expected SERVICE+https://HOST/PATH")
	}
	return &own, checkLoopback(&own)
}

// IsPager reports whether a URL or key belongs to a service that pages whoever is on call.
func IsPager(address string) bool {
	return strings.HasPrefix(withService(address, false), "pagerduty") || strings.HasPrefix(address, "opsgenie")
}
