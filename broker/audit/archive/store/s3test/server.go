//go:build s3

package s3test

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/aws/smithy-go/aws-http-auth/credentials"
	"github.com/aws/smithy-go/aws-http-auth/sigv4"
	v4 "github.com/aws/smithy-go/aws-http-auth/v4"
)

// identities has an operator who can write, and an auditor who can only read. Each one's secret is the name reversed.
const identities = `{"identities": [
{"name": "admin", "credentials": [{"accessKey": "admin", "secretKey": "nimda"}], "actions": ["Admin", "Read", "Write", "List"]},
{"name": "operator", "credentials": [{"accessKey": "operator", "secretKey": "rotarepo"}], "actions": ["Read", "Write", "List"]},
{"name": "auditor", "credentials": [{"accessKey": "auditor", "secretKey": "rotidua"}], "actions": ["Read", "List"]}]}`

const lockForAYear = `<ObjectLockConfiguration xmlns="http://s3.amazonaws.com/doc/2006-03-01/"><ObjectLockEnabled>Enabled</ObjectLockEnabled>` +
	`<Rule><DefaultRetention><Mode>COMPLIANCE</Mode><Days>365</Days></DefaultRetention></Rule></ObjectLockConfiguration>`

// Server has the bucket corp-audit, with object lock in compliance mode.
type Server struct{ URL string }

// Start runs the program that WEED names until the test ends.
func Start(t testing.TB) Server {
	t.Helper()
	dir, ports := t.TempDir(), freePorts(t, 8)
	if err := os.WriteFile(filepath.Join(dir, "s3.json"), []byte(identities), 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), cmp.Or(os.Getenv("WEED"), "weed"), "server", "-dir", dir, "-ip", "127.0.0.1",
		"-ip.bind", "127.0.0.1", "-master.telemetry=false", "-master.volumeSizeLimitMB", "16", "-volume.max", "32",
		"-volume.minFreeSpace", "0", "-s3", "-s3.config", "s3.json", "-s3.port.iceberg", "0")
	for i, part := range []string{"s3", "master", "volume", "filer"} {
		cmd.Args = append(cmd.Args, "-"+part+".port", ports[2*i], "-"+part+".port.grpc", ports[2*i+1])
	}
	var log bytes.Buffer
	cmd.Dir, cmd.Stderr = dir, &log
	if err := cmd.Start(); err != nil {
		t.Fatalf("set WEED to the program of SeaweedFS: %v", err)
	}
	t.Cleanup(func() {
		if _ = cmd.Wait(); t.Failed() { // the test's end has killed it
			t.Logf("weed:\n%s", log.Bytes()[max(0, log.Len()-3000):])
		}
	})
	s := Server{"http://127.0.0.1:" + ports[0]}
	for _, put := range [][2]string{{"", ""}, {"?object-lock=", lockForAYear}, {"/ready", "a volume takes files"}} {
		for end := time.Now().Add(2 * time.Minute); ; <-time.After(200 * time.Millisecond) {
			if err := s.put(put[0], put[1]); err == nil {
				break
			} else if time.Now().After(end) {
				t.Fatal(err)
			}
		}
	}
	return s
}

// Environment returns the variables of the operator or of the auditor.
func (s Server) Environment(who string) map[string]string {
	return map[string]string{"AWS_ENDPOINT_URL_S3": s.URL, "AWS_ACCESS_KEY_ID": who,
		"AWS_SECRET_ACCESS_KEY": map[string]string{"operator": "rotarepo", "auditor": "rotidua"}[who]}
}

func freePorts(t testing.TB, n int) (ports []string) {
	for range n {
		listener, err := net.Listen("tcp4", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer listener.Close()
		ports = append(ports, strconv.Itoa(listener.Addr().(*net.TCPAddr).Port))
	}
	return ports
}

func (s Server) put(path, body string) error {
	request, err := http.NewRequest(http.MethodPut, s.URL+"/corp-audit"+path, bytes.NewReader([]byte(body)))
	if err != nil {
		return err
	}
	if path == "" {
		request.Header.Set("X-Amz-Bucket-Object-Lock-Enabled", "true")
	}
	sum := sha256.Sum256([]byte(body))
	err = sigv4.New(func(o *v4.SignerOptions) { o.AddPayloadHashHeader = true }).SignRequest(&sigv4.SignRequestInput{Request: request,
		PayloadHash: sum[:], Credentials: credentials.Credentials{AccessKeyID: "admin", SecretAccessKey: "nimda"}, Service: "s3", Region: "us-east-1"})
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	if response.Body.Close(); response.StatusCode != http.StatusOK {
		return fmt.Errorf("PUT %s: %s", request.URL, response.Status)
	}
	return nil
}
