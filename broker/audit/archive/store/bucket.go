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
	"time"

	"pim-ssh/broker/backoff"

	"github.com/aws/smithy-go/aws-http-auth/sigv4"
	v4 "github.com/aws/smithy-go/aws-http-auth/v4"
)

const (
	attempts       = 4
	firstPause     = 200 * time.Millisecond
	requestTimeout = 10 * time.Minute
	maxAnswer      = 4 << 20 // of all but a file
)

// bucket is a place behind the S3 interface. It uses HeadObject, GetObject, PutObject and ListObjectsV2.
type bucket struct {
	settings
	root   url.URL // without a slash at its end
	prefix string  // empty, or with a slash at its end
	client *http.Client
	now    func() time.Time
}

// openBucket takes only names that need no escaping: servers differ in how they sign others.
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

// Read asks for the bytes as they are stored.
func (b *bucket) Read(ctx context.Context, name string, limit int) ([]byte, error) {
	return b.do(ctx, request{method: http.MethodGet, key: b.prefix + name, limit: limit})
}

// Create looks first, which spares the upload and keeps a file also where the server ignores If-None-Match.
func (b *bucket) Create(ctx context.Context, name string, data []byte) error {
	if _, err := b.do(ctx, request{method: http.MethodHead, key: b.prefix + name}); !errors.Is(err, fs.ErrNotExist) {
		return cmp.Or(err, fs.ErrExist)
	}
	_, err := b.do(ctx, request{method: http.MethodPut, key: b.prefix + name, body: data, limit: maxAnswer})
	return err
}

// listing is one answer to ListObjectsV2.
type listing struct {
	XMLName     xml.Name `xml:"ListBucketResult"`
	Keys        []string `xml:"Contents>Key"`
	IsTruncated bool
	Next        string `xml:"NextContinuationToken"`
}

// List reads page after page.
func (b *bucket) List(ctx context.Context, folder string) (names []string, err error) {
	query := url.Values{"list-type": {"2"}, "prefix": {b.prefix + folder + "/"}}
	for {
		answer, err := b.do(ctx, request{method: http.MethodGet, query: query, limit: maxAnswer})
		if err != nil {
			return nil, err
		}
		var page listing
		if err := xml.Unmarshal(answer, &page); err != nil {
			return nil, fmt.Errorf("%s did not return a valid S3 response: %w", b.root.Host, err)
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

type request struct {
	method string
	key    string // empty: the bucket itself
	query  url.Values
	body   []byte
	limit  int // of the answer
}

// do repeats a request that may succeed later. All of them can be sent twice.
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
		answer, err = readAtMost(response.Body, r.limit)
		return answer, !errors.Is(err, ErrTooLarge), err
	}
	text, _ := readAtMost(response.Body, maxAnswer) // the status is enough
	code := response.StatusCode
	return nil, code >= 500 || code == http.StatusConflict || code == http.StatusTooManyRequests, b.refusal(r, code, text)
}

func (b *bucket) sign(ctx context.Context, r request) (*http.Request, error) {
	address := b.root
	address.Path, address.RawQuery = address.Path+"/"+r.key, strings.ReplaceAll(r.query.Encode(), "+", "%20")
	signed, err := http.NewRequestWithContext(ctx, r.method, address.String(), bytes.NewReader(r.body))
	if err != nil {
		return nil, err
	}
	sum := sha256.Sum256(r.body)
	if r.method == http.MethodPut {
		signed.Header.Set("If-None-Match", "*")
		signed.Header.Set("X-Amz-Sdk-Checksum-Algorithm", "SHA256") // object lock demands a checksum
		signed.Header.Set("X-Amz-Checksum-Sha256", base64.StdEncoding.EncodeToString(sum[:]))
	}
	signer := sigv4.New(func(o *v4.SignerOptions) { o.DisableDoublePathEscape, o.AddPayloadHashHeader = true, true })
	return signed, signer.SignRequest(&sigv4.SignRequestInput{Request: signed, PayloadHash: sum[:], Credentials: b.keys,
		Service: "s3", Region: b.region, Time: b.now()})
}

func (b *bucket) refusal(r request, status int, text []byte) error {
	var said struct{ Code, Message string }
	_ = xml.Unmarshal(text, &said) // an answer to HEAD has no body
	advice := ""
	switch {
	case status == http.StatusNotFound && r.key != "" && r.method != http.MethodPut && said.Code != "NoSuchBucket":
		return fs.ErrNotExist
	case status == http.StatusPreconditionFailed:
		return fs.ErrExist
	case status == http.StatusForbidden:
		advice = "; check the credentials, and that they allow s3:ListBucket, s3:GetObject and, for writing, s3:PutObject"
	case status/100 == 3:
		advice = "; set AWS_REGION to the bucket's region"
	}
	why := strings.TrimSuffix(cmp.Or(said.Code, http.StatusText(status))+": "+said.Message, ": ")
	return fmt.Errorf("%s answered %s /%s with %d %.200q%s", b.root.Host, r.method, r.key, status, why, advice)
}
