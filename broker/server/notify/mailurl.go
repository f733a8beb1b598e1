package notify

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

// mailURL is a parsed smtp:// or smtps:// URL.
type mailURL struct {
	host, port     string
	user, password string
	auth           string // none, plain, login, crammd5 or oauth2; "" picks one that the server offers
	oauth          oauthClient
	from, fromName string
	to             []string
	clientHost     string
	dialTimeout    time.Duration

	implicitTLS, startTLS, requireTLS, skipVerify bool
}

var (
	unsafeInAddress = regexp.MustCompile(`[\pC\pZ<>(),;:"\\]`)
	helloName       = regexp.MustCompile(`^[\w.:\[\]-]{1,255}$`)
)

// isMailAddress reports whether an address is safe in an SMTP command and in a header. The domain is optional, because a
// relay may add its own. The length is not in the pattern, which would then need 10 MB in every broker.
func isMailAddress(address string) bool {
	return address != "" && utf8.RuneCountInString(address) <= 254 && !unsafeInAddress.MatchString(address)
}

const maxFromName = 200 // bytes

// parseMailURL parses and validates a mail URL. Its errors never quote the URL, because a password with an unescaped
// special character can end up in any component.
func parseMailURL(address string) (mailURL, error) {
	parsed, err := url.Parse(address)
	if err != nil || strings.Contains(parsed.Path+parsed.Fragment, "@") {
		return mailURL{}, errors.New("the URL is malformed: encode special characters in a password as %XX")
	}
	if otherMark.MatchString(address) {
		return mailURL{}, errors.New("unknown placeholder in the URL: the only supported one is " + personMark)
	}

	u := mailURL{host: parsed.Hostname(), port: cmp.Or(parsed.Port(), "25"), user: parsed.User.Username(),
		startTLS: true, requireTLS: !isLoopback(parsed.Hostname()), dialTimeout: 10 * time.Second}
	u.password, _ = parsed.User.Password()
	if parsed.Scheme == "smtps" {
		u.port = cmp.Or(parsed.Port(), "465")
	}
	u.implicitTLS = u.port == "465"

	for key, values := range parsed.Query() {
		if err := u.set(strings.ToLower(key), values[0]); err != nil {
			return mailURL{}, err
		}
	}

	u.implicitTLS = u.implicitTLS || parsed.Scheme == "smtps"
	if u.auth == "" && u.user == "" {
		u.auth = "none"
	}
	return u, u.check()
}

func (u *mailURL) set(key, value string) (err error) {
	word := strings.ToLower(value)
	yes := slices.Contains([]string{"yes", "y", "true", "1"}, word)
	setFlag := func(flag *bool) {
		*flag = yes
		if !yes && !slices.Contains([]string{"no", "n", "false", "0"}, word) {
			err = fmt.Errorf("%s in the URL must be yes or no", key)
		}
	}

	switch key {
	case "from", "fromaddress":
		u.from = strings.ReplaceAll(value, " ", "+") // restore each "+" that query decoding turned into a space
	case "to", "toaddresses":
		u.to = strings.Split(strings.ReplaceAll(value, " ", "+"), ",")
	case "fromname":
		u.fromName = value
	case "clienthost":
		u.clientHost = value
	case "tokenurl":
		u.oauth.tokenURL = value
	case "clientid":
		u.oauth.id = value
	case "clientsecret":
		u.oauth.secret = strings.ReplaceAll(value, " ", "+")
	case "refreshtoken":
		u.oauth.refreshToken = strings.ReplaceAll(value, " ", "+")
	case "scope":
		u.oauth.scope = value
	case "subject", "title": // ignored, because each message has its own subject
	case "starttls", "usestarttls":
		setFlag(&u.startTLS)
	case "requirestarttls":
		setFlag(&u.requireTLS)
	case "skiptlsverify":
		setFlag(&u.skipVerify)
	case "auth":
		if !slices.Contains([]string{"none", "plain", "login", "crammd5", "oauth2", "unknown"}, word) {
			return errors.New("auth in the URL must be none, plain, login, crammd5 or oauth2")
		} else if word != "unknown" {
			u.auth = word
		}
	case "encryption":
		if !slices.Contains([]string{"auto", "none", "explicittls", "implicittls"}, word) {
			return errors.New("encryption in the URL must be auto, none, explicittls or implicittls")
		} else if word != "auto" {
			u.implicitTLS = word == "implicittls"
		}
	case "timeout":
		if u.dialTimeout, err = time.ParseDuration(value); err != nil || u.dialTimeout <= 0 {
			return errors.New("timeout in the URL must be a duration, such as 10s")
		}
	case "usehtml":
		return errors.New("usehtml would let text from users be interpreted as markup: remove it")
	default:
		return errors.New("unknown option in the URL: expected from, fromname, to, auth, encryption, starttls, " +
			"requirestarttls, skiptlsverify, clienthost, timeout, tokenurl, clientid, clientsecret, refreshtoken or scope")
	}
	return err
}

func (u mailURL) check() error {
	_, portErr := strconv.ParseUint(u.port, 10, 16)
	switch {
	case u.host == "" || u.from == "" || len(u.to) == 0:
		return errors.New("expected smtp://HOST/?from=ADDRESS&to=ADDRESS, with commas between several addresses")
	case portErr != nil:
		return errors.New("the port in the URL is above 65535: mail servers use 25, 465 or 587")
	case !isMailAddress(u.from):
		return errors.New("from in the URL must be one address, such as pim@corp.example; put a display name in fromname")
	case slices.ContainsFunc(u.to, func(to string) bool { return !isMailAddress(to) }):
		return errors.New("to in the URL must be addresses without display names, separated by commas")
	case len(u.fromName) > maxFromName:
		return fmt.Errorf("fromname in the URL must be at most %d bytes", maxFromName)
	case u.clientHost != "" && !helloName.MatchString(u.clientHost):
		return errors.New("clienthost in the URL must be this machine's host name")
	}
	return u.checkOAuth()
}

func (u mailURL) server() string { return net.JoinHostPort(u.host, u.port) }
