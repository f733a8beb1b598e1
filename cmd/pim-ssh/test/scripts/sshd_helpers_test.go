package scripts

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/rogpeppe/go-internal/testscript"

	"pim-ssh/cmd/pim-ssh/test/clitest"
	"pim-ssh/packaging/test/ports"
)

// sshd implements the command "sshd". It uses no PAM module or agent; the lab tests those.
//
//	sshd start      starts a real sshd with the host key ./hostkey and the CA ./ca.pub, and sets $PORT
//	sshd allow ID   lets root log in with a certificate for that request or grant
//
// Settings in the optional file ./sshd_first override the defaults.
func (s *script) sshd(ts *testscript.TestScript, _ bool, args []string) {
	principals := filepath.Join(s.work, "principals")
	if args[0] == "allow" {
		ts.Check(os.WriteFile(principals, []byte("pim-g-"+args[1][len(args[1])-26:]+"\n"), 0o600))
		return
	}
	port, err := ports.Reserve()
	ts.Check(err)
	ts.Setenv("PORT", port)
	ts.Check(os.MkdirAll("/run/sshd", 0o755))
	config := fmt.Sprintf("ListenAddress 127.0.0.1:%s\nHostKey %s\nPidFile none\nUsePAM no\nStrictModes "+
		"no\nAuthorizedKeysFile none\n"+
		"PasswordAuthentication no\nKbdInteractiveAuthentication no\nPermitRootLogin yes\nTrustedUserCAKeys "+
		"%s\nAuthorizedPrincipalsFile %s\nSubsystem sftp internal-sftp\n"+
		"KexAlgorithms curve25519-sha256@libssh.org\nSetEnv HOME=%s\n",
		port, ts.MkAbs("hostkey"), ts.MkAbs("ca.pub"), principals, s.work)
	path := filepath.Join(s.work, "sshd_config")
	first := "Include " + ts.MkAbs("sshd_first") + "\n"
	ts.Check(os.WriteFile(path, []byte(first+config), 0o600))
	var output bytes.Buffer
	cmd := exec.Command("/usr/sbin/sshd", "-D", "-e", "-f", path)
	cmd.Stderr = &output
	ts.Check(cmd.Start())
	s.stops = append(s.stops, func() {
		cmd.Process.Kill()
		cmd.Wait()
	})
	if err := waitForPort(port); err != nil {
		ts.Fatalf("sshd: %v", err)
	}
}

// waitForPort waits until a program accepts connections on a loopback port.
func waitForPort(port string) error {
	return clitest.WaitFor(func() bool {
		connection, err := net.Dial("tcp", "127.0.0.1:"+port)
		if err == nil {
			connection.Close()
		}
		return err == nil
	})
}
