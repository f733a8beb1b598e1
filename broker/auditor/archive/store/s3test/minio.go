//go:build s3

package s3test

import (
	"os/exec"
	"testing"
)

const addMinIOUsers = `echo '{"Version": "2012-10-17", "Statement": [
{"Effect": "Allow", "Action": ["s3:ListBucket", "s3:GetObject"], "Resource": "arn:aws:s3:::*"}]}' >reader.json
mc admin policy create minio reader reader.json
mc admin user add minio auditor auditor-secret
mc admin policy attach minio reader --user auditor
mc admin user add minio operator operator-secret
mc admin policy attach minio readwrite --user operator`

func startMinIO(t testing.TB, program string) Server {
	address := "127.0.0.1:" + freePorts(t, 1)[0]
	cmd := exec.CommandContext(t.Context(), program, "server", "--address", address, "data")
	cmd.Dir = t.TempDir()
	cmd.Env = []string{"HOME=" + cmd.Dir, "MINIO_ROOT_USER=admin", "MINIO_ROOT_PASSWORD=admin-secret", "MINIO_UPDATE=off",
		"MINIO_BROWSER=off"}
	s := serve(t, cmd, address)
	s.IsMinIO = true
	s.Shell(t, "admin", addMinIOUsers)
	return s
}
