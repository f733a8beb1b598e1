package store

import (
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// serveBucket returns a bucket on a TLS server whose CA is in AWS_CA_BUNDLE.
func serveBucket(t *testing.T, handler http.HandlerFunc) Place {
	server := httptest.NewTLSServer(handler)
	t.Cleanup(server.Close)
	ca := filepath.Join(t.TempDir(), "ca.pem")
	must(t, os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600))
	p, err := Open("s3://corp/pim", environment("AWS_ACCESS_KEY_ID", "id", "AWS_SECRET_ACCESS_KEY", "secret",
		"AWS_ENDPOINT_URL", server.URL+"/base/", "AWS_CA_BUNDLE", ca), time.Now)
	must(t, err)
	return p
}

func TestS3UploadIsConditionalAndHasItsChecksumInAHeader(t *testing.T) {
	p := serveBucket(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodHead {
			w.WriteHeader(http.StatusNotFound)
			return
		}
		body, _ := io.ReadAll(r.Body)
		got := []string{r.URL.Path, r.Header.Get("If-None-Match"), r.Header.Get("X-Amz-Checksum-Sha256"), string(body)}
		if strings.Join(got, " ") != "/base/corp/pim/file * ungWv48Bz+pBQUDeXa4iI7ADYaOWF3qctBD/YfIAFa0= abc" {
			t.Errorf("the server got %q", got)
		}
	})
	must(t, p.Create(t.Context(), "file", []byte("abc")))
}

func TestEndlessS3ResponseIsRefusedWithoutRetry(t *testing.T) {
	for status, want := range map[int]string{http.StatusOK: ErrTooLarge.Error(), http.StatusForbidden: "check the credentials"} {
		var asked atomic.Int32
		p := serveBucket(t, func(w http.ResponseWriter, _ *http.Request) {
			asked.Add(1)
			w.WriteHeader(status)
			for err := error(nil); err == nil; {
				_, err = w.Write(make([]byte, 64<<10))
			}
		})
		_, errRead := p.Read(t.Context(), "file", 10)
		_, errList := p.List(t.Context(), "tile")
		for _, err := range []error{errRead, errList} {
			if !strings.Contains(fmt.Sprint(err), want) || errors.Is(err, ErrTooLarge) != (status == http.StatusOK) || asked.Load() != 2 {
				t.Errorf("status %d: got %v after %d requests", status, err, asked.Load())
			}
		}
	}
}

func TestInterruptedS3DownloadIsRetried(t *testing.T) {
	var asked atomic.Int32
	p := serveBucket(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", "2")
		fmt.Fprint(w, "ab"[:asked.Add(1)])
	})
	if data, err := p.Read(t.Context(), "file", 10); string(data) != "ab" {
		t.Errorf("got %q, %v", data, err)
	}
}

func TestIncompleteOrForeignS3ListIsAnError(t *testing.T) {
	for _, answer := range []string{
		"",
		"<html><body>Welcome</body></html>",
		"<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>",
		"<ListBucketResult><IsTruncated>true</IsTruncated><NextContinuationToken>same</NextContinuationToken></ListBucketResult>",
		"<ListBucketResult><IsTruncated>false</IsTruncated><Contents><Key>pim/tile/0",
	} {
		p := serveBucket(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, answer) })
		if names, err := p.List(t.Context(), "tile"); err == nil {
			t.Errorf("%q was taken for the list %q", answer, names)
		}
	}
}
