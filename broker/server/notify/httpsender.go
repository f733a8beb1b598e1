package notify

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"pim-ssh/broker/lib/text"
)

// httpSender makes the HTTP requests for one destination, whether that is a chat, a webhook or a SIEM. Its errors
// contain no secret, and no redirect makes it send anything to another host.
type httpSender struct {
	client  *http.Client
	header  http.Header // sent with every request
	secrets *strings.Replacer
}

const (
	maxAnswer    = 4 << 20 // in bytes; large, because a bulk API response has an item for each row
	maxRedirects = 3
)

// newHTTPSender returns a sender that masks the authorization and the other secrets in its errors.
func newHTTPSender(config *tls.Config, authorization string, secrets []string) httpSender {
	s := httpSender{
		client: &http.Client{
			// A TLS handshake outlives its request, so it needs a timeout of its own.
			Transport: &http.Transport{TLSClientConfig: config, TLSHandshakeTimeout: sendTimeout,
				Proxy: http.ProxyFromEnvironment, IdleConnTimeout: time.Minute},
			CheckRedirect: checkRedirect,
		},
		header:  http.Header{"User-Agent": {"pim-brokerd"}, "Content-Type": {"application/json"}},
		secrets: mask(append(secretsOfHeader(authorization), secrets...)),
	}
	if authorization != "" {
		s.header.Set("Authorization", authorization)
	}
	return s
}

// checkRedirect allows a redirect only to the same server, and only if the HTTP method stays the same. A redirect that
// turns a POST into a GET would drop the request's body.
func checkRedirect(next *http.Request, via []*http.Request) error {
	last := via[len(via)-1]
	if len(via) > maxRedirects || next.Method != last.Method || !isSameServer(last.URL, next.URL) {
		return http.ErrUseLastResponse
	}
	next.Header.Del("Referer") // the URL may contain the key
	return nil
}

// isSameServer reports whether two URLs have the same scheme, host and port, or the second moves that host to https.
func isSameServer(from, to *url.URL) bool {
	isUpgrade := from.Scheme == "http" && to.Scheme == "https"
	return strings.EqualFold(from.Hostname(), to.Hostname()) &&
		(isUpgrade || (from.Scheme == to.Scheme && portOf(from) == portOf(to)))
}

func portOf(u *url.URL) string {
	if u.Scheme == "https" {
		return cmp.Or(u.Port(), "443")
	}
	return cmp.Or(u.Port(), "80")
}

// answer is a receiver's response.
type answer struct {
	status     int
	body       []byte
	server     string // the Server header
	retryAfter time.Duration
	movedTo    string // the target of a redirect to another server, with secrets masked
}

// isPage reports whether the response is HTML, which suggests a proxy or a login page.
func (a answer) isPage() bool { return strings.HasPrefix(http.DetectContentType(a.body), "text/html") }

var errRedirectedToPage = errors.New("the receiver redirected to a web page, probably for a login: check url and authorization")

// call makes one request. The values in header replace the sender's own.
func (s *httpSender) call(ctx context.Context, method, address string, header http.Header, body []byte) (answer, error) {
	request, err := http.NewRequestWithContext(ctx, method, address, bytes.NewReader(body))
	if err != nil {
		return answer{}, errors.New("the URL is malformed")
	}
	request.Header = s.header.Clone()
	for name, values := range header {
		request.Header.Set(name, values[0])
	}

	response, err := s.client.Do(request)
	if err != nil {
		return answer{}, s.withoutSecrets(errors.Unwrap(err)) // the outer error quotes the URL
	}
	defer response.Body.Close()

	a := s.readAnswer(response)
	if isRedirected := response.Request.Response != nil; isRedirected && a.status/100 == 2 && a.isPage() {
		return answer{}, errRedirectedToPage
	}
	return a, nil
}

func (s *httpSender) withoutSecrets(err error) error {
	switch {
	case certificateAdvice(err) != "":
		return err
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("no answer within %v", sendTimeout)
	default:
		return errors.New(s.secrets.Replace(err.Error()))
	}
}

func (s *httpSender) readAnswer(response *http.Response) answer {
	a := answer{status: response.StatusCode, retryAfter: retryAfter(response.Header.Get("Retry-After"), time.Now())}
	a.server = response.Header.Get("Server")
	a.body, _ = io.ReadAll(io.LimitReader(response.Body, maxAnswer)) // the status is valid even if the body is truncated
	if to, err := response.Location(); err == nil && a.status/100 == 3 && !isSameServer(response.Request.URL, to) {
		a.movedTo = text.Printable(s.secrets.Replace(to.Scheme + "://" + to.Host))
	}
	return a
}

// retryAfter parses a Retry-After header, which holds seconds or a date. It returns 0 for anything else.
func retryAfter(value string, now time.Time) time.Duration {
	if seconds, err := strconv.ParseUint(value, 10, 32); err == nil {
		return time.Duration(seconds) * time.Second
	}
	if at, err := http.ParseTime(value); err == nil {
		return max(0, at.Sub(now))
	}
	return 0
}
