package notify

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"pim-ssh/broker/lib/text"
)

// refusal is an error response from an HTTP receiver. Its text contains no secrets.
type refusal struct {
	text       string
	rejected   bool
	retryAfter time.Duration
}

func (r *refusal) Error() string        { return r.text }
func (r *refusal) Is(target error) bool { return r.rejected && target == errRejected }

// refusal converts a response into an error that includes the receiver's explanation. If rejected is true, the error
// matches errRejected.
func (p *poster) refusal(a answer, rejected bool) error {
	switch words := a.String(); {
	case rejected:
	case a.status/100 == 2:
		return explain(words+", which does not confirm the rows (check url and receiver)", a, false, p.secrets)
	case p.isPlainKey && slices.Contains([]int{http.StatusBadRequest, http.StatusUnauthorized, http.StatusForbidden}, a.status):
		return explain(words+" (a Standard Webhooks library expects this signing_key in base64, prefixed with whsec_)", a, false, p.secrets)
	}
	return refuse(a, rejected, p.secrets)
}

func (a answer) String() string {
	words := fmt.Sprintf("the receiver answered %d %s", a.status, http.StatusText(a.status))
	if a.movedTo != "" {
		words += " (redirects to another server are not followed; if you trust " + a.movedTo + ", use it in url)"
	}
	return words
}

func refuse(a answer, rejected bool, secrets *strings.Replacer) error {
	if rejected {
		return explain(fmt.Sprintf("%v with status %d", errRejected, a.status), a, true, secrets)
	}
	return explain(a.String(), a, false, secrets)
}

// explain returns a refusal with the given text, followed by the response body.
func explain(words string, a answer, rejected bool, secrets *strings.Replacer) error {
	// The receiver may echo the request. Mask secrets before truncating, because a truncated secret would not match.
	if said := strings.Fields(text.Printable(secrets.Replace(string(a.body)))); len(said) > 0 {
		words += ": " + strings.Join(said, " ")
	}
	return &refusal{text.Shorten(words, maxError), rejected, a.retryAfter}
}

var urlWord = regexp.MustCompile(`[^/:@?&=,]{6,}`)

// likeToken is the minimum length at which a URL's user name or path segment is treated as a secret. Some receivers put
// their key there.
const likeToken = 16

// secretsOfURL returns the parts of a URL to mask: the password, query values and long path segments. If the whole URL
// is secret, it includes shorter segments too.
func secretsOfURL(u *url.URL, whole bool) (secrets []string) {
	if u.User != nil {
		password, _ := u.User.Password()
		secrets = append(secretsOfHeader(u.User.Username()+":"+password), password)
	}
	for _, values := range u.Query() {
		secrets = append(secrets, urlWord.FindAllString(strings.Join(values, "/"), -1)...)
	}
	for _, word := range urlWord.FindAllString(u.Path+"/"+u.RawQuery, -1) {
		if whole || len(word) >= likeToken {
			secrets = append(secrets, word)
		}
	}
	return secrets
}

// secretsOfHeader returns the forms in which a receiver may repeat the value of Authorization.
func secretsOfHeader(value string) []string {
	token := authScheme.ReplaceAllString(value, "")
	pair := token
	if decoded, err := base64.StdEncoding.DecodeString(token); err == nil && slices.Contains(decoded, ':') {
		pair = string(decoded)
	}
	user, password, is := strings.Cut(pair, ":")
	if !is {
		return []string{token}
	}
	secrets := []string{password, base64.StdEncoding.EncodeToString([]byte(pair))}
	if password == "" || len(user) >= likeToken {
		secrets = append(secrets, user)
	}
	return secrets
}

// plainRun matches long runs of letters and digits. Masking these parts of a secret hides it even if a receiver echoes
// it with JSON, HTML or URL escaping, which leaves such runs unchanged.
var plainRun = regexp.MustCompile(`[A-Za-z0-9]{6,}`)

// mask returns a replacer that turns each secret, and each long alphanumeric run in it, into ***.
func mask(secrets []string) *strings.Replacer {
	secrets = append(secrets, plainRun.FindAllString(strings.Join(secrets, " "), -1)...)
	slices.SortFunc(secrets, func(a, b string) int { return cmp.Compare(len(b), len(a)) }) // longest first, as the first match wins
	var pairs []string
	for _, secret := range secrets {
		if secret != "" {
			pairs = append(pairs, secret, "***")
		}
	}
	return strings.NewReplacer(pairs...)
}
