//go:build lab && slow

package lab

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/api/issuer"
	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

const (
	glewlwydURL    = "https://" + labtest.Gateway + ":4593"
	glewlwydIssuer = glewlwydURL + "/api/oidc"
)

// glewlwydFiles is a shell script that creates Glewlwyd's database, certificate and configuration in an empty directory.
// $1 is the repository's root.
const glewlwydFiles = `(cd "$1" && .ci/deps sqlite3 && .ci/unpack glewlwyd glewlwyd)
ln -s "$1/.cache/glewlwyd/usr" usr
mkdir none
sed 's/"data-format":{"picture"/"data-format":{"groups":{"multiple":true,"read":true,"write":true},"picture"/' \
  usr/share/dbconfig-common/data/glewlwyd/install/sqlite3 | sqlite3 -cmd 'PRAGMA synchronous=OFF' db
openssl req -x509 -newkey rsa:2048 -noenc -subj /CN=glewlwyd -addext subjectAltName=IP:` + labtest.Gateway + ` -keyout key -out cert
openssl pkey -in key -pubout -out public
cat >conf <<END
port=4593
external_url="` + glewlwydURL + `"
login_url="login.html"
api_prefix="api"
log_mode="console"
log_level="ERROR"
admin_scope="g_admin"
profile_scope="g_profile"
user_module_path="usr/lib/glewlwyd/user"
user_middleware_module_path="none"
client_module_path="usr/lib/glewlwyd/client"
user_auth_scheme_module_path="none"
plugin_module_path="usr/lib/glewlwyd/plugin"
use_secure_connection=true
secure_connection_key_file="key"
secure_connection_pem_file="cert"
hash_algorithm="SHA512"
database={type="sqlite3"; path="db"}
END`

// startGlewlwyd runs Debian's Glewlwyd on the lab's network, with the user zoe in the group dba. It returns the server's
// certificate. The package's API.md and OIDC.md describe the calls.
func startGlewlwyd(t *testing.T, l *labtest.Lab) (ca string) {
	dir := t.TempDir()
	prepare := exec.Command("sh", "-ec", `set -- "$PWD/../.."; cd "$0"; `+glewlwydFiles, dir)
	if output, err := prepare.CombinedOutput(); err != nil {
		t.Fatalf("cannot create Glewlwyd's files: %v\n%s", err, output)
	}
	read := func(name string) string {
		data, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		return string(data)
	}
	server := exec.CommandContext(t.Context(), "usr/bin/glewlwyd", "--config-file=conf")
	server.Dir = dir
	server.Stdout = t.Output()
	server.Stderr = t.Output()
	l.Inside(t, server.Start)
	t.Cleanup(func() { server.Wait() })

	admin := newGlewlwydBrowser(t, l, read("cert"))
	wait.Within(t, "Glewlwyd to listen", timeout, func() bool {
		answer, err := admin.client.Get(glewlwydURL + "/config")
		return err == nil && answer.Body.Close() == nil
	})
	admin.call("POST", "/auth/", `{"username":"admin","password":"password"}`)
	admin.call("POST", "/mod/plugin/", fmt.Sprintf(`{"module":"oidc","name":"oidc","display_name":"OIDC","parameters":{
		"iss":%q,"jwt-type":"rsa","jwt-key-size":"256","key":%q,"cert":%q,"jwks-show":true,"subject-type":"public",
		"access-token-duration":3600,"refresh-token-duration":3600,"code-duration":600,"allow-non-oidc":false,
		"auth-type-code-enabled":true,"pkce-allowed":true,"pkce-required":true,"claims":[
		{"name":"preferred_username","user-property":"name","type":"string","mandatory":true},
		{"name":"groups","user-property":"groups","type":"string","mandatory":true}]}}`, glewlwydIssuer, read("key"), read("public")))
	admin.call("POST", "/scope/", `{"name":"profile","password_required":true}`)
	admin.call("POST", "/client/", `{"client_id":"pim-ssh","confidential":false,"enabled":true,"scope":[],
		"authorization_type":["code"],"redirect_uri":["http://127.0.0.1:7480/callback"]}`)
	admin.call("POST", "/user/", `{"username":"zoe","name":"Zoë van Dijk",
		"password":"zoe-password","enabled":true,"scope":["openid","profile"],"groups":["dba"]}`)
	return read("cert")
}

// glewlwydBrowser keeps its cookies, and makes the calls that the scripts of Glewlwyd's pages make.
type glewlwydBrowser struct {
	t         *testing.T
	client    *http.Client
	passwords int // how many times zoe had to enter her password
}

func newGlewlwydBrowser(t *testing.T, l *labtest.Lab, ca string) *glewlwydBrowser {
	client, err := issuer.HTTPClient(ca, func(_ context.Context, network, address string) (conn net.Conn, err error) {
		l.Inside(t, func() error {
			conn, err = net.Dial(network, address)
			return nil
		})
		return conn, err
	})
	if err != nil {
		t.Fatal(err)
	}
	client.Timeout = timeout
	client.Jar, _ = cookiejar.New(nil)
	return &glewlwydBrowser{t: t, client: client}
}

func (b *glewlwydBrowser) call(method, path, body string) {
	b.t.Helper()
	b.do(method, glewlwydURL+"/api"+path, body, http.StatusOK)
}

func (b *glewlwydBrowser) do(method, address, body string, status int) *http.Response {
	b.t.Helper()
	request, err := http.NewRequest(method, address, strings.NewReader(body))
	if err != nil {
		b.t.Fatal(err)
	}
	request.Header.Set("Content-Type", "application/json")
	answer, err := b.client.Do(request)
	if err != nil {
		b.t.Fatal(err)
	}
	defer answer.Body.Close()
	if text, _ := io.ReadAll(answer.Body); answer.StatusCode != status {
		b.t.Fatalf("%s %s: want status %d, got %s %s", method, address, status, answer.Status, text)
	}
	return answer
}

// logIn goes through the pages as zoe, and returns the URL at which the browser ends. It shows the password form when
// Glewlwyd's webapp-src/src/Login/App.js does.
func (b *glewlwydBrowser) logIn(address string) string {
	for range 3 {
		page, err := b.do("GET", address, "", http.StatusFound).Location()
		if err != nil {
			b.t.Fatal(err)
		}
		if page.Path == "/callback" {
			return page.String()
		}
		query := page.Query()
		if b.passwords == 0 || query.Get("prompt") == "login" || query.Has("refresh_login") {
			b.readPage()
			b.call("POST", "/auth/", `{"username":"zoe","password":"zoe-password"}`)
			b.passwords++
		}
		b.readPage()
		b.call("PUT", "/auth/grant/pim-ssh/", `{"scope":"openid profile"}`)
		address = query.Get("callback_url") + "&g_continue"
	}
	b.t.Fatal("Glewlwyd keeps returning to its login page")
	return ""
}

// readPage simulates a user who reads a page. It waits until Glewlwyd's clock, against which max_age is checked, has
// advanced by four seconds.
func (b *glewlwydBrowser) readPage() {
	now := func() time.Time {
		at, _ := http.ParseTime(b.do("GET", glewlwydURL+"/config", "", http.StatusOK).Header.Get("Date"))
		return at
	}
	opened := now()
	wait.Within(b.t, "Glewlwyd's clock to advance", timeout, func() bool { return now().Sub(opened) >= 4*time.Second })
}
