package store

import (
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func environment(pairs ...string) func(string) string {
	return func(name string) string {
		for pair := range slices.Chunk(pairs, 2) {
			if pair[0] == name {
				return pair[1]
			}
		}
		return ""
	}
}

// checkPlace checks that an empty store behaves as the Place interface documents. It lists the given number of files.
func checkPlace(t *testing.T, p Place, files int) {
	ctx := t.Context()
	if names, err := p.List(ctx, "tile"); err != nil || len(names) > 0 {
		t.Fatalf("an empty place lists %q: %v", names, err)
	}
	if _, err := p.Read(ctx, "tile/0/000", 10); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("reading what is missing: %v", err)
	}
	var winners atomic.Int32
	var writers sync.WaitGroup
	for i := range 8 {
		writers.Go(func() {
			text := fmt.Sprint("writer ", i)
			err := p.Create(ctx, "period/000001.json", []byte(text))
			if held, failed := p.Read(ctx, "period/000001.json", 8); err == nil && string(held) == text {
				winners.Add(1)
			} else if !errors.Is(err, fs.ErrExist) || failed != nil {
				t.Errorf("%s: %v, and reads %q: %v", text, err, held, failed)
			}
		})
	}
	writers.Wait()
	if winners.Load() != 1 {
		t.Errorf("%d writers made the one file", winners.Load())
	}
	if _, err := p.Read(ctx, "period/000001.json", 7); !errors.Is(err, ErrTooLarge) {
		t.Errorf("reading past the limit: %v", err)
	}
	var want []string
	for i := range files {
		want = append(want, fmt.Sprintf("tile/%d/%04d.gz", i%2, i))
		must(t, p.Create(ctx, want[i], []byte("x")))
	}
	got, err := p.List(ctx, "tile")
	must(t, err)
	if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
		t.Errorf("it lists %d files of %d", len(got), len(want))
	}
}

func TestDirectoryWorksAsArchiveStore(t *testing.T) {
	dir := t.TempDir()
	must(t, os.Mkdir(filepath.Join(dir, "tile"), 0o700))
	must(t, os.WriteFile(filepath.Join(dir, "tile", ".left-by-a-kill~"), nil, 0o600))
	p, err := Open(dir, environment(), time.Now)
	must(t, err)
	checkPlace(t, p, 3)
}

func TestDirectoryListErrorIncludesFullPath(t *testing.T) {
	dir := t.TempDir()
	folder := filepath.Join(dir, "period")
	must(t, os.Symlink("period", folder)) // root too cannot follow it
	if _, err := directory(dir).List(t.Context(), "period"); err == nil || !strings.Contains(err.Error(), folder+": ") {
		t.Errorf("got %v", err)
	}
}

func TestOpenExplainsInvalidArchiveLocation(t *testing.T) {
	keys := []string{"AWS_ACCESS_KEY_ID", "id", "AWS_SECRET_ACCESS_KEY", "secret"}
	for _, c := range []struct {
		at   string
		env  []string
		want string
	}{
		{filepath.Join(t.TempDir(), "unmounted"), nil, "no such directory"},
		{"gs://bucket", nil, "neither a directory nor s3://"},
		{"s3://bucket/a b", keys, "only letters, digits"},
		{"s3://bucket/../other", keys, "only letters, digits"},
		{"s3://bucket", nil, "set AWS_ACCESS_KEY_ID"},
		{"s3://bucket", append([]string{"AWS_REGION", "example.com/"}, keys...), "is not a region"},
		{"s3://bucket", append([]string{"AWS_ENDPOINT_URL", "localhost:9000"}, keys...), "to https://HOST"},
		{"s3://bucket", append([]string{"AWS_CA_BUNDLE", os.DevNull}, keys...), "contains no certificate"},
	} {
		if _, err := Open(c.at, environment(c.env...), time.Now); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", c.at, err, c.want)
		}
	}
}

const config = `[default]
region = eu-west-1
[profile  audit] # a comment
; region = us-west-1
region=eu-central-1
s3 =
  region = nested
`

func TestAWSEnvironmentVariablesTakePrecedenceOverProfile(t *testing.T) {
	home := t.TempDir()
	must(t, os.Mkdir(filepath.Join(home, ".aws"), 0o700))
	must(t, os.WriteFile(filepath.Join(home, ".aws/config"), []byte(config), 0o600))
	must(t, os.WriteFile(filepath.Join(home, ".aws/credentials"), []byte("[default]\naws_access_key_id = D\naws_secret_access_key = d\n"+
		"aws_session_token = t\r\n[audit]\r\naws_access_key_id = A\r\naws_secret_access_key = a=\r\n"), 0o600))
	for want, env := range map[string][]string{
		"D d t https://corp.s3.eu-west-1.amazonaws.com":    nil,
		"A a=  https://corp.s3.eu-central-1.amazonaws.com": {"AWS_PROFILE", "audit"},
		"E e  https://s3.example/corp": {"AWS_ACCESS_KEY_ID", "E", "AWS_SECRET_ACCESS_KEY", "e",
			"AWS_ENDPOINT_URL_S3", "https://s3.example/", "AWS_ENDPOINT_URL", "https://other.example"},
	} {
		b, err := openBucket("corp/pim-ssh", environment(append(env, "HOME", home)...), time.Now) // which sends nothing
		must(t, err)
		if got := strings.Join([]string{b.keys.AccessKeyID, b.keys.SecretAccessKey, b.keys.SessionToken, b.root.String()}, " "); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestAWSProfileValuesAreTakenLiterally(t *testing.T) {
	for text, want := range map[string]string{
		"[default]\nkey = \"C:\\get keys.exe\"\n":     `"C:\get keys.exe"`,
		"[default]\nkey = a; b # %(key)s\\\nnext = 1": `a; b # %(key)s\`,
		"\ufeff[default]\r\nKEY = a\r\n":              "a",
		"[profile default]\n  key = a\n  next = 1\n":  "a",
		"[default]\nkey = a\nstray words\n":           "a",
		"[default]\ns3 =\n  key = nested\nkey = a\n":  "a",
		"[other]\ns3 =\n[default]\n  key = a\n":       "a",
		"[default]\nkey = a\n[default.b]\nkey = b\n":  "a",
	} {
		path := filepath.Join(t.TempDir(), "config")
		must(t, os.WriteFile(path, []byte(text), 0o600))
		profile, err := readProfile(environment("AWS_CONFIG_FILE", path), "default")
		if profile["key"] != want {
			t.Errorf("%q: got %q, %v; want %q", text, profile["key"], err, want)
		}
	}
}

func TestInvalidAWSFileIsNamedWithoutShowingItsSecrets(t *testing.T) {
	for _, text := range []string{"[default s3cret\n", "[default]\n\"key = s3cret\n", "[default]\nkey = `s3cret\n"} {
		path := filepath.Join(t.TempDir(), "credentials")
		must(t, os.WriteFile(path, []byte(text), 0o600))
		_, err := readProfile(environment("AWS_SHARED_CREDENTIALS_FILE", path), "default")
		if got := fmt.Sprint(err); !strings.Contains(got, path+" is not a valid INI file") || strings.Contains(got, "s3cret") {
			t.Errorf("%q: got %v", text, err)
		}
	}
}

// The answers are among those that Amazon's reference lists under "Error responses".
func TestS3RequestIsRetriedOnlyOnTransientErrors(t *testing.T) {
	for _, c := range []struct {
		status     int
		code, want string
		asked      int32
	}{
		{http.StatusServiceUnavailable, "SlowDown", "<nil>", 2},
		{http.StatusConflict, "ConditionalRequestConflict", "<nil>", 2},
		{http.StatusTooManyRequests, "TooManyRequests", "<nil>", 2},
		{http.StatusForbidden, "AccessDenied", "check the credentials", 1},
		{http.StatusNotFound, "NoSuchBucket", "NoSuchBucket", 1},
		{http.StatusTemporaryRedirect, "TemporaryRedirect", "set AWS_REGION", 1},
		{http.StatusNotImplemented, "NotImplemented", "NotImplemented", 1},
		{http.StatusBadRequest, "ExpiredToken", "renew the credentials", 1},
		// https://github.com/aws/aws-sdk-js/issues/281
		{http.StatusBadRequest, "RequestTimeout", "<nil>", 2},
		// https://github.com/crytic/cloudexec/issues/48
		{http.StatusForbidden, "RequestTimeTooSkewed", "this computer's clock", 1},
		// https://github.com/counsyl/stor/issues/38
		{http.StatusForbidden, "InvalidObjectState", "cold storage", 1},
	} {
		var asked atomic.Int32
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if asked.Add(1) == 1 {
				w.Header().Set("Location", "/elsewhere")
				w.WriteHeader(c.status)
				fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", c.code)
			}
		}))
		p, err := Open("s3://corp", environment("AWS_ACCESS_KEY_ID", "id", "AWS_SECRET_ACCESS_KEY", "secret", "AWS_ENDPOINT_URL", server.URL), time.Now)
		must(t, err)
		if _, err = p.Read(t.Context(), "file", 10); !strings.Contains(fmt.Sprint(err), c.want) || asked.Load() != c.asked {
			t.Errorf("%s: got %v after %d requests", c.code, err, asked.Load())
		}
		server.Close()
	}
}
