package main

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/rogpeppe/go-internal/testscript"

	"pim-ssh/broker/statement"
)

// report HOST entered|left|drilled SESSION SERVICE ACCOUNT ITEM... reports an entry without a grant, as pim-hostd does.
func (s *script) report(ts *testscript.TestScript, _ bool, args []string) {
	ts.Check(s.hosts[statement.HostName(args[0])].report(statement.Report{
		What: statement.ReportWhat(args[1]), Session: args[2], Service: args[3],
		Account: statement.Account(args[4]), Items: args[5:],
	}))
}

// reportobserving HOST [VERSION] reports that the host refuses nothing.
func (s *script) reportObserving(ts *testscript.TestScript, _ bool, args []string) {
	ts.Check(s.hosts[statement.HostName(args[0])].report(statement.Report{
		What: statement.HostReady, Service: "pim-hostd", Mode: statement.Observing, Version: append(args, "devel")[1],
	}))
}

// custodiansshd NAME... starts a real sshd on $PORT with the host key ./hostkey and the account breakglass, as an
// enforcing host has it: two of the keys NAME.pub open it together. The account is in a passwd file that only this sshd
// sees.
func (s *script) custodianSSHD(ts *testscript.TestScript, _ bool, args []string) {
	var keys strings.Builder
	for _, name := range args {
		fmt.Fprintf(&keys, "restrict,pty %s", ts.ReadFile(name+".pub"))
	}
	dir, err := os.MkdirTemp("", "pim-custodians") // sshd reads the keys as the account
	ts.Check(err)
	ts.Check(os.Chmod(dir, 0o755))
	s.stops = append(s.stops, func() { os.RemoveAll(dir) })
	accounts, err := os.ReadFile("/etc/passwd")
	ts.Check(err)
	accounts = append(accounts, "breakglass:x:990:990::/:/bin/sh\n"...)
	config := fmt.Sprintf("ListenAddress 127.0.0.1:%s\nHostKey %s\nPidFile none\nUsePAM no\nStrictModes no\n"+
		"AuthorizedKeysFile none\n"+
		"Match User breakglass\nAuthenticationMethods publickey,publickey\nAuthorizedKeysFile %s\nMaxAuthTries 20\n"+
		"PasswordAuthentication no\nKbdInteractiveAuthentication no\n",
		ts.Getenv("PORT"), ts.MkAbs("hostkey"), filepath.Join(dir, "keys"))
	ts.Check(os.Mkdir(filepath.Join(dir, "etc"), 0o755))
	for name, text := range map[string]string{"keys": keys.String(), "etc/passwd": string(accounts), "config": config} {
		ts.Check(os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
	}
	ts.Check(os.MkdirAll("/run/sshd", 0o755))
	var output bytes.Buffer
	// The mount covers all of /etc: a useradd that runs meanwhile would drop a mount on one file.
	cmd := exec.Command("unshare", "--mount", "sh", "-c",
		"mount -t overlay etc -o lowerdir=$PWD/etc:/etc /etc && exec /usr/sbin/sshd -D -e -f config")
	cmd.Dir, cmd.Stderr = dir, &output
	ts.Check(cmd.Start())
	s.stops = append(s.stops, func() {
		cmd.Process.Kill()
		cmd.Wait()
	})
	if err := waitForPort(ts.Getenv("PORT")); err != nil {
		ts.Fatalf("sshd: %v: %s", err, output.String())
	}
}
