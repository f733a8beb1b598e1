package store

import (
	"crypto/md5"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// backblaze is a fake S3 bucket with one file, which refuses conditional writes as Backblaze B2 does:
// https://github.com/sathinduga/obsidian-s3-sync-and-backup/issues/78. Its list of versions follows
// https://www.backblaze.com/apidocs/s3-list-object-versions.
type backblaze struct {
	versioning  string
	deniesList  bool
	otherWriter string // content that another client stores just before our write

	mu       sync.Mutex // held for each request
	versions []string   // the oldest first
}

func (b *backblaze) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	b.mu.Lock()
	defer b.mu.Unlock()
	body, _ := io.ReadAll(r.Body)
	switch query := r.URL.Query(); {
	case r.Header.Get("If-None-Match") != "":
		http.Error(w, "<Error><Code>NotImplemented</Code></Error>", http.StatusNotImplemented)
	case query.Has("versioning"):
		fmt.Fprintf(w, "<VersioningConfiguration><Status>%s</Status></VersioningConfiguration>", b.versioning)
	case query.Has("versions") && b.deniesList:
		w.WriteHeader(http.StatusForbidden)
	case query.Has("versions"):
		fmt.Fprint(w, "<ListVersionsResult>")
		for _, content := range slices.Backward(b.versions) {
			fmt.Fprintf(w, `<Version><Key>pim/file</Key><ETag>"%x"</ETag></Version>`, md5.Sum([]byte(content)))
		}
		fmt.Fprint(w, `<Version><Key>pim/file.bak</Key><ETag>"0"</ETag></Version></ListVersionsResult>`)
	case r.Method == http.MethodPut:
		b.versions = slices.Concat(b.versions, strings.Fields(b.otherWriter), []string{string(body)})
	case len(b.versions) == 0:
		w.WriteHeader(http.StatusNotFound)
	}
}

func TestFileIsNotSilentlyOverwrittenIfS3ServerLacksConditionalWrites(t *testing.T) {
	for name, c := range map[string]struct {
		bucket       *backblaze
		want, stored string
	}{
		"a new file":                  {&backblaze{versioning: "Enabled"}, "<nil>", "ours"},
		"the file exists":             {&backblaze{versioning: "Enabled", versions: []string{"old"}}, "already exists", "old"},
		"another run writes the same": {&backblaze{versioning: "Enabled", otherWriter: "ours"}, "<nil>", "ours ours"},
		"another run writes other content": {&backblaze{versioning: "Enabled", otherWriter: "theirs"},
			"restore its oldest version", "theirs ours"},
		"versioning is off":         {&backblaze{versioning: "Suspended"}, "turn on versioning", ""},
		"versions cannot be listed": {&backblaze{versioning: "Enabled", deniesList: true}, "s3:ListBucketVersions", ""},
	} {
		server := httptest.NewServer(c.bucket)
		p, err := Open("s3://corp/pim", environment("AWS_ACCESS_KEY_ID", "id", "AWS_SECRET_ACCESS_KEY", "secret",
			"AWS_ENDPOINT_URL", server.URL), time.Now)
		must(t, err)
		err = p.Create(t.Context(), "file", []byte("ours"))
		server.Close()
		if !strings.Contains(fmt.Sprint(err), c.want) || strings.Join(c.bucket.versions, " ") != c.stored {
			t.Errorf("%s: got %v, and the bucket has %q", name, err, c.bucket.versions)
		}
	}
}
