package store

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/xml"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"sync/atomic"
	"time"

	"github.com/aws/smithy-go/aws-http-auth/sigv4"
	v4 "github.com/aws/smithy-go/aws-http-auth/v4"

	"pim-ssh/broker/lib/backoff"
	"pim-ssh/broker/lib/bounded"
)

const (
	attempts       = 4 // how often each request is tried, to outlast a brief outage
	firstPause     = 200 * time.Millisecond
	requestTimeout = 10 * time.Minute // for each attempt, which may transfer a large file
	maxAnswer      = 4 << 20          // size limit of responses other than file contents
)

// bucket is a Place in an S3-compatible bucket.
type bucket struct {
	settings
	root   url.URL // has no trailing slash
	prefix string  // empty, or ends with a slash
	client *http.Client
	now    func() time.Time

	isUnconditional atomic.Bool // the server refuses If-None-Match, and checkVersioning has passed
}

var errNotImplemented = errors.New("the server does not implement this request")

// openBucket opens BUCKET/PREFIX. It accepts only names that need no escaping, because servers differ in how they sign
// escaped names.
func openBucket(at string, getenv func(string) string, now func() time.Time) (*bucket, error) {
	if !regexp.MustCompile(`^[a-z0-9][a-z0-9.-]+[a-z0-9](/[\w-][\w.-]*)*/?$`).MatchString(at) {
		return nil, fmt.Errorf("invalid location s3://%.80s: expected s3://BUCKET/PREFIX, using only letters, digits "+
			"and . _ - /", at)
	}

	name, prefix, _ := strings.Cut(strings.TrimSuffix(at, "/")+"/", "/")
	s, err := readSettings(getenv)
	if err != nil {
		return nil, err
	}
	b := &bucket{settings: s, prefix: prefix, now: now}
	if b.root, err = s.addressOf(name); err != nil {
		return nil, err
	}
	b.client, err = s.newClient()
	return b, err
}

// Read implements Place.
func (b *bucket) Read(ctx context.Context, name string, limit int) ([]byte, error) {
	return b.do(ctx, request{method: http.MethodGet, key: b.prefix + name, limit: limit})
}

// Create implements Place. It first checks whether the file exists, which saves the upload and protects the file even
// if the server ignores If-None-Match.
func (b *bucket) Create(ctx context.Context, name string, data []byte) error {
	key := b.prefix + name
	if _, err := b.do(ctx, request{method: http.MethodHead, key: key}); !errors.Is(err, fs.ErrNotExist) {
		return cmp.Or(err, fs.ErrExist)
	}

	if !b.isUnconditional.Load() {
		_, err := b.do(ctx, request{method: http.MethodPut, key: key, body: data, ifAbsent: true, limit: maxAnswer})
		if !errors.Is(err, errNotImplemented) {
			return err
		}
		if err := b.checkVersioning(ctx, key); err != nil {
			return err
		}
		b.isUnconditional.Store(true)
	}
	return b.putUnconditionally(ctx, key, data)
}

// listing is one answer to ListObjectsV2.
type listing struct {
	XMLName     xml.Name `xml:"ListBucketResult"`
	Keys        []string `xml:"Contents>Key"`
	IsTruncated bool
	Next        string `xml:"NextContinuationToken"`
}

// List implements Place. It fetches all pages of the listing.
func (b *bucket) List(ctx context.Context, folder string) (names []string, err error) {
	query := url.Values{"list-type": {"2"}, "prefix": {b.prefix + folder + "/"}}
	for {
		var page listing
		if err := b.query(ctx, query, &page); err != nil {
			return nil, err
		}
		for _, key := range page.Keys {
			names = append(names, strings.TrimPrefix(key, b.prefix))
		}

		if !page.IsTruncated {
			return names, nil
		}
		if page.Next == query.Get("continuation-token") || page.Next == "" {
			return nil, fmt.Errorf("%s returned a truncated file list without a valid continuation token", b.root.Host)
		}
		query.Set("continuation-token", page.Next)
	}
}

// query reads an XML document about the bucket itself.
func (b *bucket) query(ctx context.Context, query url.Values, into any) error {
	answer, err := b.do(ctx, request{method: http.MethodGet, query: query, limit: maxAnswer})
	if err != nil {
		return err
	}
	if err := xml.Unmarshal(answer, into); err != nil {
		return fmt.Errorf("%s did not return a valid S3 response: %w", b.root.Host, err)
	}
	return nil
}

type request struct {
	method   string
	key      string // the object's key; empty for a request about the bucket itself
	query    url.Values
	body     []byte
	ifAbsent bool
	limit    int // the most bytes to read from the response
}

// do sends a request, and retries after temporary failures. Every request that we make is safe to repeat.
func (b *bucket) do(ctx context.Context, r request) ([]byte, error) {
	pauses := backoff.Pauses{First: firstPause, Max: firstPause << attempts}
	for attempt := 1; ; attempt++ {
		answer, mayPass, err := b.send(ctx, r)
		if err == nil || !mayPass || attempt == attempts {
			return answer, err
		}
		if !backoff.Sleep(ctx, pauses.Next()) {
			return nil, context.Cause(ctx)
		}
	}
}

func (b *bucket) send(ctx context.Context, r request) (answer []byte, mayPass bool, err error) {
	signed, err := b.sign(ctx, r)
	if err != nil {
		return nil, false, err
	}

	response, err := b.client.Do(signed)
	if err != nil {
		return nil, true, err
	}
	defer response.Body.Close()

	if response.StatusCode == http.StatusOK {
		answer, err = bounded.Read(response.Body, r.limit)
		return answer, !errors.Is(err, ErrTooLarge), err
	}

	text, _ := bounded.Read(response.Body, maxAnswer) // if this fails, the status code is enough
	said := errorResponse{status: response.StatusCode}
	_ = xml.Unmarshal(text, &said) // an answer to HEAD has no body
	return nil, said.isTemporary(), b.refusal(r, said)
}

func (b *bucket) sign(ctx context.Context, r request) (*http.Request, error) {
	address := b.root
	address.Path += "/" + r.key
	address.RawQuery = strings.ReplaceAll(r.query.Encode(), "+", "%20")
	signed, err := http.NewRequestWithContext(ctx, r.method, address.String(), bytes.NewReader(r.body))
	if err != nil {
		return nil, err
	}

	keys := b.keys
	if b.process != nil {
		if keys, err = b.process.current(ctx, b.now); err != nil {
			return nil, err
		}
	}

	if r.ifAbsent {
		signed.Header.Set("If-None-Match", "*")
	}
	sum := sha256.Sum256(r.body)
	if r.method == http.MethodPut {
		signed.Header.Set("X-Amz-Sdk-Checksum-Algorithm", "SHA256") // object lock demands a checksum
		signed.Header.Set("X-Amz-Checksum-Sha256", base64.StdEncoding.EncodeToString(sum[:]))
	}

	signer := sigv4.New(func(o *v4.SignerOptions) {
		o.DisableDoublePathEscape = true
		o.AddPayloadHashHeader = true
	})
	return signed, signer.SignRequest(&sigv4.SignRequestInput{Request: signed, PayloadHash: sum[:], Credentials: keys,
		Service: "s3", Region: b.region, Time: b.now()})
}

type errorResponse struct {
	status        int
	Code, Message string
}

func (e errorResponse) isTemporary() bool {
	return (e.status >= 500 && e.status != http.StatusNotImplemented) || e.status == http.StatusConflict ||
		e.status == http.StatusTooManyRequests || e.Code == "RequestTimeout"
}

func (b *bucket) refusal(r request, said errorResponse) error {
	status := said.status
	advice := ""
	switch {
	case status == http.StatusNotFound && r.key != "" && r.method != http.MethodPut && said.Code != "NoSuchBucket":
		return fs.ErrNotExist
	case status == http.StatusPreconditionFailed:
		return fs.ErrExist
	case status == http.StatusNotImplemented && r.ifAbsent:
		return errNotImplemented
	case said.Code == "ExpiredToken":
		advice = "; renew the credentials, or use a credential_process that prints their Expiration"
	case said.Code == "RequestTimeTooSkewed":
		advice = "; correct this computer's clock"
	case said.Code == "InvalidObjectState":
		advice = "; restore the file from cold storage, and exclude the archive from the lifecycle rule that moved it there"
	case status == http.StatusForbidden:
		advice = "; check the credentials, and that they allow s3:ListBucket, s3:GetObject and, for writing, s3:PutObject"
	case status/100 == 3:
		advice = "; set AWS_REGION to the bucket's region"
	}
	why := strings.TrimSuffix(cmp.Or(said.Code, http.StatusText(status))+": "+said.Message, ": ")
	return fmt.Errorf("%s answered %s /%s with %d %.200q%s", b.root.Host, r.method, r.key, status, why, advice)
}
