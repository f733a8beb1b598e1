//go:build unix

package store

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
)

// printKeys returns a shell command that prints AWS credentials, with more appended to their JSON fields. The session
// token shows how often the script has run.
func printKeys(more string) string {
	return `echo '{"Version": 1, "AccessKeyId": "id", "SecretAccessKey": "s3cret", "SessionToken": "run'$RUN'"` + more + `}'`
}

var noon = time.Date(2030, 1, 1, 12, 0, 0, 0, time.UTC)

// readerWithProcess returns a function that reads from a bucket, and returns the session token that the server saw or
// the error. The script's path has a space and is quoted: https://github.com/aws/aws-toolkit-jetbrains/issues/3322.
func readerWithProcess(t *testing.T, script string, now *time.Time, env ...string) func() string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, "token ", r.Header.Get("X-Amz-Security-Token"))
	}))
	t.Cleanup(server.Close)
	dir := t.TempDir()
	program := filepath.Join(dir, "get keys")
	config := filepath.Join(dir, "config")
	must(t, os.WriteFile(program, []byte(`echo >>"$0.runs"; RUN=$(grep -c '' "$0.runs"); `+script), 0o600))
	must(t, os.WriteFile(config, fmt.Appendf(nil, "[default]\ncredential_process = \"sh\" %q\n", program), 0o600))
	p, err := Open("s3://corp", environment(append(env, "AWS_CONFIG_FILE", config, "AWS_ENDPOINT_URL", server.URL)...),
		func() time.Time { return *now })
	must(t, err)
	return func() string {
		data, err := p.Read(t.Context(), "file", 100)
		return fmt.Sprint(string(data), err)
	}
}

func TestAWSCredentialHelperRunsAgainBeforeItsCredentialsExpire(t *testing.T) {
	now := noon
	read := readerWithProcess(t, printKeys(`, "Expiration": "2030-01-01T13:00:00Z"`), &now)
	for _, step := range []struct {
		minutes time.Duration
		want    string
	}{{0, "token run1"}, {54, "token run1"}, {56, "token run2"}, {57, "token run2"}, {59, "token run3"}, {61, "expired at"}} {
		now = noon.Add(step.minutes * time.Minute)
		var readers sync.WaitGroup
		for range 4 {
			readers.Go(func() {
				if got := read(); !strings.Contains(got, step.want) {
					t.Errorf("after %d minutes: got %q, want %q", step.minutes, got, step.want)
				}
			})
		}
		readers.Wait()
	}
}

func TestAWSCredentialHelpersPromptsAndErrorsAreShownToTheUser(t *testing.T) {
	for script, want := range map[string]string{
		printKeys(""): "token run1",
		printKeys(`, "Expiration": null, "AccountId": "1"`):          "token run1",
		printKeys(`, "Expiration": "2030-01-01T08:00:00.123-05:00"`): "token run1",
		printKeys(`, "Expiration": "2030-01-01T13:00:00+0000"`):      "token run1",
		`printf '\357\273\277'; echo note >&2; ` + printKeys(""):     "token run1",
		// https://github.com/can1357/oh-my-pi/pull/1141
		printKeys(`, "Expiration": "tomorrow"`): "invalid Expiration",
		// https://github.com/aws/aws-cli/issues/7306: a hidden prompt must not look like a hang.
		`echo "MFA code $RUN:" >&2; read code`:               "MFA code 1:",
		printKeys("") + "; exit 3":                           "exit status 3",
		"echo Welcome; " + printKeys(""):                     "only a JSON object",
		`echo '{"Version": 2, "SecretAccessKey": "s3cret"}'`: `"Version": 1`,
		`echo '{"Version": 1, "SecretAccessKey": "s3cret"}'`: "AccessKeyId",
		"yes s3cret": "printed more than",
	} {
		read := readerWithProcess(t, script, &noon)
		for range 2 {
			if got := read(); !strings.Contains(got, want) || strings.Contains(got, "s3cret") {
				t.Errorf("%s: got %q, want %q", script, got, want)
			}
		}
	}
}

func TestAWSKeysInEnvironmentTakePrecedenceOverCredentialHelper(t *testing.T) {
	read := readerWithProcess(t, "exit 1", &noon, "AWS_ACCESS_KEY_ID", "id", "AWS_SECRET_ACCESS_KEY", "s", "AWS_SESSION_TOKEN", "fixed")
	if got := read(); !strings.Contains(got, "token fixed") {
		t.Error(got)
	}
}

func FuzzParseCredentials(f *testing.F) {
	f.Add([]byte(`{"Version": 1, "AccessKeyId": "id", "SecretAccessKey": "s", "Expiration": "2030-01-01T13:00:00Z"}`))
	f.Fuzz(func(t *testing.T, output []byte) {
		if keys, err := parseCredentials(output); err == nil && (keys.AccessKeyID == "" || keys.SecretAccessKey == "") {
			t.Errorf("accepted %q", output)
		}
	})
}
