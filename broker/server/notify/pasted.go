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

// withService recognises a webhook URL or key that was pasted from a known service, and adds that service's scheme. For
// example, https://hooks.slack.com/… becomes slack+https://hooks.slack.com/….
//
// If the destination has a signing key, the URL stays a generic signed webhook: what looks like a Teams URL may be a
// custom Azure Logic App. Slack's incoming webhooks are converted even then, because they accept only Slack's format.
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
