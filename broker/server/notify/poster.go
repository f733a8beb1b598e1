package notify

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// poster sends POST requests to one URL. If it has a key, it signs them according to the Standard Webhooks
// specification.
type poster struct {
	httpSender
	url *url.URL
	key []byte
	// isPlainKey is set if the signing key has no whsec_ prefix, so we use its bytes without decoding them. A
	// receiver's Standard Webhooks library would decode it as base64 and reject our signatures, so errors then include
	// a hint.
	isPlainKey bool
}

const minKey = 16 // bytes

func newPoster(e Endpoint, address string, dir credentials) (*poster, error) {
	parsed, err := url.Parse(address)
	if err != nil || parsed.Host == "" {
		return nil, errors.New("the URL is malformed: expected https://HOST/PATH")
	}
	if err := checkLoopback(parsed); err != nil {
		return nil, err
	}

	config, errTLS := e.tls(dir)
	key, errKey := dir.read("signing_key", e.SigningKey)
	authorization, err := dir.read("authorization", e.Authorization)
	if err := cmp.Or(errTLS, errKey, err); err != nil {
		return nil, err
	}

	p := &poster{
		httpSender: newHTTPSender(config, authorization, append(secretsOfURL(parsed, e.URLCredential != ""), key)),
		url:        parsed,
		key:        []byte(key),
		isPlainKey: key != "" && !strings.HasPrefix(key, "whsec_"),
	}
	if encoded, is := strings.CutPrefix(key, "whsec_"); is {
		p.key, err = base64.StdEncoding.DecodeString(encoded)
	}
	if key != "" && (err != nil || len(p.key) < minKey) {
		return nil, fmt.Errorf("signing_key must be at least %d bytes, either plain or as whsec_BASE64", minKey)
	}
	return p, nil
}

func checkLoopback(u *url.URL) error {
	if u.Scheme == "http" && !isLoopback(u.Hostname()) {
		return errors.New("http is allowed only for loopback addresses: use https")
	}
	return nil
}

func isLoopback(host string) bool { return host == "localhost" || net.ParseIP(host).IsLoopback() }

// defaultPath gives a path to a URL that has none.
func (p *poster) defaultPath(path string) {
	if strings.Trim(p.url.Path, "/") == "" {
		p.url.Path = path
	}
}

var authScheme = regexp.MustCompile(`^[A-Za-z]+ +`)

// defaultScheme adds a scheme to an Authorization header that lacks one: Basic for USER:PASSWORD, and the given scheme
// for a token.
func (p *poster) defaultScheme(scheme string) {
	switch value := p.header.Get("Authorization"); {
	case value == "" || authScheme.MatchString(value):
	case strings.Contains(value, ":"):
		p.header.Set("Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(value)))
	default:
		p.header.Set("Authorization", scheme+" "+value)
	}
}

// post sends as many messages from the start of the batch as fit into one request, and returns how many. encode encodes
// each message, and join combines the results into the body.
func (p *poster) post(ctx context.Context, batch []message, contentType string, encode func(message) ([]byte, error),
	join func([][]byte) []byte) (int, answer, error) {
	entries, err := encodeSome(batch, encode)
	if err != nil {
		return 0, answer{}, err
	}
	body := join(entries)
	header := http.Header{"Content-Type": {contentType}}
	p.sign(header, batch[:len(entries)], body)
	a, err := p.call(ctx, http.MethodPost, p.url.String(), header, body)
	return len(entries), a, err
}

func (p *poster) sign(header http.Header, batch []message, body []byte) {
	id := batch[0].ID
	now := strconv.FormatInt(time.Now().Unix(), 10)
	if len(batch) > 1 {
		id += "_" + batch[len(batch)-1].ID
	}
	header.Set("Webhook-Id", id)
	header.Set("Webhook-Timestamp", now)
	if len(p.key) > 0 {
		mac := hmac.New(sha256.New, p.key)
		fmt.Fprintf(mac, "%s.%s.%s", id, now, body)
		header.Set("Webhook-Signature", "v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil)))
	}
}
