package notify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"time"

	"pim-ssh/broker/lib/bounded"
	"pim-ssh/broker/statement"
)

// Endpoint holds the URL, credentials and TLS settings of a destination.
type Endpoint struct {
	Name          string `yaml:"name"`
	URL           string `yaml:"url"`
	URLCredential string `yaml:"url_credential"` // a systemd credential with the URL, if that contains a secret
	SigningKey    string `yaml:"signing_key"`    // a systemd credential
	Authorization string `yaml:"authorization"`  // a systemd credential with the Authorization header
	ClientCert    string `yaml:"client_cert"`    // a systemd credential with a certificate and its key
	CA            string `yaml:"ca"`             // a file of CA certificates to use instead of the system's
	ServerCert    string `yaml:"server_cert"`    // a file with the receiver's own certificate, instead of CA
}

// Destination is a notification destination: one entry of "notify" in broker.yaml.
type Destination struct {
	Endpoint `yaml:",inline"`
	Events   []string `yaml:"events"`
	Severity string   `yaml:"severity"` // minimum severity of alerts to send
	Roles    []string `yaml:"roles"`
	Digest   string   `yaml:"digest"`
	Quiet    string   `yaml:"quiet"`
	GiveUp   string   `yaml:"give_up"`
	// Issuer names an identity provider. If it is set, the {person} placeholder in the URL stands for that provider's
	// SSO users, instead of the users listed in the policy.
	Issuer string `yaml:"issuer"`

	Mentions map[string]string `yaml:"mentions"` // each user's ID at the chat service
}

// sender delivers messages for one recipient.
type sender interface {
	// send returns how many messages from the start of the batch the receiver accepted, and the error for the rest. If
	// the error is nil, at least one message was accepted.
	send(ctx context.Context, batch []message) (taken int, err error)
}

// errRejected means that the receiver is reachable, but permanently rejects at least one message of the batch.
var errRejected = errors.New("rejected")

// route is a notification destination or SIEM export whose settings have been parsed.
type route struct {
	filter
	schedule
	sender   sender
	batch    int           // maximum number of messages per send
	giveUp   time.Duration // how long to retry a message before dropping it; 0 means for ever (SIEM exports)
	checksum string
}

// credentials is the directory of the service's systemd credentials.
type credentials string

// read returns the content of the named credential, or "" if name is empty.
func (dir credentials) read(key, name string) (string, error) {
	if name == "" {
		return "", nil
	}
	data, err := bounded.ReadFile(filepath.Join(string(dir), filepath.Base(name)))
	if text := strings.TrimSpace(string(data)); err == nil && dir != "" && text != "" {
		return text, nil
	}
	// Leave the name out of the error, in case the administrator put the secret itself there.
	return "", fmt.Errorf("%s is not the name of a systemd credential: add LoadCredential=NAME:FILE with systemctl "+
		"edit pim-brokerd",
		key)
}

func (e Endpoint) url(dir credentials) (string, error) {
	if (e.URL == "") == (e.URLCredential == "") {
		return "", errors.New("set exactly one of url and url_credential")
	}
	secret, err := dir.read("url_credential", e.URLCredential)
	return cmp.Or(e.URL, secret), err
}

// checksum returns a short hash of a destination's URL and filter, so that brokers can compare their settings.
//
// The hash must not reveal secrets. It leaves out the URL's password, because an attacker could test guessed passwords
// against the hash. Tokens elsewhere in the URL are included, because a 16-bit hash is far too short to identify a
// token.
func (e Endpoint) checksum(dir credentials, f filter) string {
	address, _ := e.url(dir)        // cannot fail: the route was built from this URL
	parsed, _ := url.Parse(address) // on error the URL is nil, which URL.Redacted accepts
	return statement.HashOf(fmt.Append(nil, parsed.Redacted(), f.topics, f.severity, f.roles)).String()[:4]
}

func isHTTP(address string) bool {
	return strings.HasPrefix(address, "https://") || strings.HasPrefix(address, "http://")
}

func (a Destination) route(dir credentials) (r route, err error) {
	address, err := a.url(dir)
	if err != nil {
		return r, err
	}
	if r.filter, err = newFilter(a); err != nil {
		return r, err
	}
	if r.schedule, err = newSchedule(a.Digest, a.Quiet); err != nil {
		return r, err
	}
	giveUp, ok := statement.ParseDuration(cmp.Or(a.GiveUp, "24h"))
	if !ok || giveUp == 0 || giveUp > 366*statement.Day {
		return r, fmt.Errorf("invalid give_up %q: expected a duration such as 90m or 2d, at most 366d", a.GiveUp)
	}
	r.giveUp = giveUp.Std() + r.longestHold()

	address = withService(address, a.SigningKey != "")
	r.batch = 1
	if r.mentions, err = mentionsAt(address, a.Mentions); err != nil {
		return r, err
	}
	switch {
	case isHTTP(address) && a.SigningKey == "":
		return r, errors.New("this is not the webhook URL of a known service: check https:// and the host, or prefix " +
			"the service, as in mattermost+https://; your own webhook requires signing_key")
	case isHTTP(address):
		client, err := newPoster(a.Endpoint, address, dir)
		r.sender = webhook{client, "application/json", rowJSON,
			[]int{http.StatusRequestEntityTooLarge, http.StatusUnprocessableEntity}}
		return r, err
	case r.longestHold() > 0:
		r.batch = digestLines
	}

	r.perPerson = strings.Contains(address, personMark)
	if strings.HasPrefix(address, "smtp://") || strings.HasPrefix(address, "smtps://") {
		r.sender, err = newMail(a, address, dir)
	} else {
		r.sender, err = newChat(a.Endpoint, address, dir)
	}
	return r, err
}
