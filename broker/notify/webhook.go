package notify

import (
	"bytes"
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/go-json-experiment/json"
)

// webhook posts lines of JSON, signed as the Standard Webhooks specification says.
type webhook struct {
	url, contentType, authorization string

	key    []byte
	format format
	client *http.Client
}

const minKey = 16 // bytes

func newWebhook(e Endpoint, address string, dir credentials, contentType string, f format) (*webhook, error) {
	parsed, err := url.Parse(address)
	if err != nil || parsed.Host == "" {
		return nil, errors.New("the URL is malformed: want https://HOST/PATH")
	}
	if host := parsed.Hostname(); parsed.Scheme == "http" && host != "localhost" && !net.ParseIP(host).IsLoopback() {
		return nil, errors.New("http is for loopback only: use https")
	}
	config, errTLS := e.tls(dir)
	key, errKey := dir.read("signing_key", e.SigningKey)
	authorization, err := dir.read("authorization", e.Authorization)
	if err := cmp.Or(errTLS, errKey, err); err != nil {
		return nil, err
	}
	w := &webhook{address, contentType, authorization, []byte(key), f, &http.Client{
		Transport:     &http.Transport{TLSClientConfig: config, Proxy: http.ProxyFromEnvironment},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
	if encoded, is := strings.CutPrefix(key, "whsec_"); is {
		w.key, err = base64.StdEncoding.DecodeString(encoded)
	}
	if key != "" && (err != nil || len(w.key) < minKey) {
		return nil, fmt.Errorf("signing_key: want %d bytes or more, plain or as whsec_BASE64", minKey)
	}
	return w, nil
}

func (w *webhook) send(ctx context.Context, batch []message) error {
	request, err := w.request(ctx, batch)
	if err != nil {
		return err
	}
	response, err := w.client.Do(request)
	if err != nil {
		return errors.Unwrap(err) // without the URL, which may be secret
	}
	defer response.Body.Close()
	_, _ = io.CopyN(io.Discard, response.Body, 1<<16) // so that the connection is used again
	switch status := response.StatusCode; {
	case status/100 == 2:
		return nil
	case status == http.StatusRequestEntityTooLarge && len(batch) > 1:
		if err := w.send(ctx, batch[:len(batch)/2]); err != nil {
			return err
		}
		return w.send(ctx, batch[len(batch)/2:])
	case status == http.StatusRequestEntityTooLarge || status == http.StatusUnprocessableEntity:
		return fmt.Errorf("%w with status %d", errRejected, status)
	default:
		return fmt.Errorf("the receiver answered %d %s", status, http.StatusText(status))
	}
}

func (w *webhook) request(ctx context.Context, batch []message) (*http.Request, error) {
	var body bytes.Buffer
	for _, m := range batch {
		if err := json.MarshalWrite(&body, w.format(m.Event), json.Deterministic(true)); err != nil {
			return nil, err
		}
		body.WriteByte('\n')
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, w.url, &body)
	if err != nil {
		return nil, errors.Unwrap(err)
	}
	id, now := batch[0].ID, strconv.FormatInt(time.Now().Unix(), 10)
	if len(batch) > 1 {
		id += "_" + batch[len(batch)-1].ID
	}
	request.Header = http.Header{"Content-Type": {w.contentType}, "User-Agent": {"pim-brokerd"}, "Webhook-Id": {id},
		"Webhook-Timestamp": {now}}
	if w.authorization != "" {
		request.Header.Set("Authorization", w.authorization)
	}
	if len(w.key) > 0 {
		mac := hmac.New(sha256.New, w.key)
		fmt.Fprintf(mac, "%s.%s.%s", id, now, body.Bytes())
		request.Header.Set("Webhook-Signature", "v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil)))
	}
	return request, nil
}
