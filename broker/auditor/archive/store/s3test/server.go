//go:build s3

package s3test

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/smithy-go/aws-http-auth/credentials"
	"github.com/aws/smithy-go/aws-http-auth/sigv4"
	v4 "github.com/aws/smithy-go/aws-http-auth/v4"

	"pim-ssh/packaging/test/ports"
	"pim-ssh/packaging/test/wait"
)

// identities configures SeaweedFS with an admin, an operator who can write, and an auditor who can only read.
const identities = `{"identities": [
{"name": "admin", "credentials": [{"accessKey": "admin", "secretKey": "admin-secret"}], "actions": ["Admin", "Read", "Write", "List"]},
{"name": "operator", "credentials": [{"accessKey": "operator", "secretKey": "operator-secret"}], "actions": ["Read", "Write", "List"]},
{"name": "auditor", "credentials": [{"accessKey": "auditor", "secretKey": "auditor-secret"}], "actions": ["Read", "List"]}]}`

const lockForAYear = `<ObjectLockConfiguration xmlns="http://s3.amazonaws.com/doc/2006-03-01/"><ObjectLockEnabled>Enabled</ObjectLockEnabled>` +
	`<Rule><DefaultRetention><Mode>COMPLIANCE</Mode><Days>365</Days></DefaultRetention></Rule></ObjectLockConfiguration>`

// Server is a running S3 server with one bucket, corp-audit, which has object lock in compliance mode.
type Server struct {
	URL     string
	IsMinIO bool
}

// Start runs an S3 server until the test ends: the program in $MINIO if that is set, and otherwise SeaweedFS from
// $WEED.
func Start(t testing.TB) Server {
	t.Helper()
	if program := os.Getenv("MINIO"); program != "" {
		return startMinIO(t, program)
	}

	dir := t.TempDir()
	free := freePorts(t, 8)
	if err := os.WriteFile(filepath.Join(dir, "s3.json"), []byte(identities), 0o600); err != nil {
		t.Fatal(err)
	}

	cmd := exec.CommandContext(t.Context(), cmp.Or(os.Getenv("WEED"), "weed"), "server", "-dir", dir, "-ip", "127.0.0.1",
		"-ip.bind", "127.0.0.1", "-master.telemetry=false", "-master.volumeSizeLimitMB", "16", "-volume.max", "32",
		"-volume.minFreeSpace", "0", "-s3", "-s3.config", "s3.json", "-s3.port.iceberg", "0")
	for i, part := range []string{"s3", "master", "volume", "filer"} {
		cmd.Args = append(cmd.Args, "-"+part+".port", free[2*i], "-"+part+".port.grpc", free[2*i+1])
	}
	cmd.Dir = dir
	return serve(t, cmd, "127.0.0.1:"+free[0])
}

// serve starts a server and creates the bucket.
func serve(t testing.TB, cmd *exec.Cmd, address string) Server {
	var log bytes.Buffer
	cmd.Stderr = &log
	if err := cmd.Start(); err != nil {
		t.Fatalf("set WEED to the program of SeaweedFS, or MINIO to MinIO's: %v", err)
	}
	t.Cleanup(func() {
		// The end of the test has killed the server, so its exit status means nothing.
		_ = cmd.Wait()
		if t.Failed() {
			t.Logf("the S3 server:\n%s", log.Bytes()[max(0, log.Len()-3000):])
		}
	})

	s := Server{URL: "http://" + address}
	for _, put := range [][2]string{{"", ""}, {"?object-lock=", lockForAYear}, {"/ready", "a volume takes files"}} {
		if err := wait.Retry(2*time.Minute, func() error { return s.put(put[0], put[1]) }); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

// Environment returns the AWS environment variables for "admin", "operator" or "auditor".
func (s Server) Environment(who string) map[string]string {
	return map[string]string{"AWS_ENDPOINT_URL_S3": s.URL, "AWS_ACCESS_KEY_ID": who,
		"AWS_SECRET_ACCESS_KEY": who + "-secret"}
}

// Shell runs a shell script in an empty directory. In the script, the aws and mc commands connect to this server as the
// given user. For mc, the server has the alias "minio".
func (s Server) Shell(t testing.TB, who, script string) {
	t.Helper()
	// Always pass --endpoint-url. Old versions of the AWS CLI ignore AWS_ENDPOINT_URL_S3, and would contact Amazon.
	const pinEndpoint = `aws() { command aws --endpoint-url "$AWS_ENDPOINT_URL_S3" "$@"; }; `
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", pinEndpoint+script)
	cmd.Dir = t.TempDir()
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + cmd.Dir, "AWS_EC2_METADATA_DISABLED=true", "AWS_DEFAULT_REGION=us-east-1",
		"MC_HOST_minio=" + strings.Replace(s.URL, "//", "//"+who+":"+who+"-secret@", 1)}
	for name, value := range s.Environment(who) {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("the script %q failed: %v\n%s", script, err, out)
	}
}

func freePorts(t testing.TB, n int) (free []string) {
	for range n {
		port, err := ports.Reserve()
		if err != nil {
			t.Fatal(err)
		}
		free = append(free, port)
	}
	return free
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
		PayloadHash: sum[:], Credentials: credentials.Credentials{AccessKeyID: "admin", SecretAccessKey: "admin-secret"}, Service: "s3", Region: "us-east-1"})
	if err != nil {
		return err
	}

	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("PUT %s: %s", request.URL, response.Status)
	}
	return nil
}
