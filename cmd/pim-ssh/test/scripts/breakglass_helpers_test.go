package scripts

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/rogpeppe/go-internal/testscript"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/api"
	"pim-ssh/broker/statement"
)

// report implements "report HOST entered|left|drilled SESSION SERVICE ACCOUNT [ITEM...]". It sends a host's report about
// a break-glass session or a drill, as pim-hostd does.
func (s *script) report(ts *testscript.TestScript, _ bool, args []string) {
	ts.Check(s.hosts[statement.HostName(args[0])].report(statement.Report{
		What: statement.ReportWhat(args[1]), Session: args[2], Service: args[3],
		Account: statement.Account(args[4]), Items: args[5:],
	}))
}

// reportDrill implements "reportdrill HOST [FAILURE...]". It sends the broker the messages of a break-glass drill: dave's
// announcement, two sessions of the custodians c1 and c2, and the host's result.
func (s *script) reportDrill(ts *testscript.TestScript, _ bool, args []string) {
	name := statement.HostName(args[0])
	h := s.hosts[name]
	dave, err := ssh.ParsePrivateKey([]byte(ts.ReadFile(filepath.Join(s.keys, "dave"))))
	ts.Check(err)
	head := h.head
	head.Kind = statement.KindDrill
	head.Person = "dave"
	head.Host = ""
	proof, err := statement.Sign(statement.Drill{Head: head, On: name, Custodians: []statement.Person{"c1", "c2"}}, dave)
	ts.Check(err)
	brokers, err := api.NewClient(api.Config{Policy: h.chain.Current()})
	ts.Check(err)
	defer brokers.Close()
	_, err = brokers.Submit(context.Background(), proof)
	ts.Check(err)
	key := ": SHA256:" + strings.Repeat("A", 43)
	for _, session := range []string{"e-1", "e-2"} {
		s.report(ts, false, []string{args[0], "entered", session, "sshd", "breakglass", "custodian: c1" + key, "custodian: c2" + key})
		s.report(ts, false, []string{args[0], "left", session, "sshd", "breakglass"})
	}
	s.report(ts, false, append([]string{args[0], "drilled", "", "pim-hostd", ""}, args[1:]...))
}

// custodianSSHD implements "custodiansshd NAME...". It starts a real sshd on $PORT with the host key ./hostkey. As on an
// enforcing host, a login to the account breakglass needs two of the keys NAME.pub. The account is in a passwd file that
// only this sshd sees.
func (s *script) custodianSSHD(ts *testscript.TestScript, _ bool, args []string) {
	var keys strings.Builder
	for _, name := range args {
		fmt.Fprintf(&keys, "restrict,pty %s", ts.ReadFile(name+".pub"))
	}
	dir, err := os.MkdirTemp("", "pim-custodians") // sshd reads the keys as the account
	ts.Check(err)
	ts.Check(os.Chmod(dir, 0o755))
	s.stops = append(s.stops, func() { os.RemoveAll(dir) })
	s.shortPaths(ts, false, nil)
	accounts, err := os.ReadFile("/etc/passwd")
	ts.Check(err)
	accounts = append(accounts, "breakglass:x:990:990::/:/bin/sh\n"...)
	config := fmt.Sprintf("ListenAddress 127.0.0.1:%s\nHostKey %s\nPidFile none\nUsePAM no\nStrictModes no\n"+
		"AuthorizedKeysFile none\nKexAlgorithms curve25519-sha256\n"+
		"Match User breakglass\nAuthenticationMethods publickey,publickey\nAuthorizedKeysFile %s\nMaxAuthTries 20\n"+
		"PasswordAuthentication no\nKbdInteractiveAuthentication no\n",
		ts.Getenv("PORT"), ts.MkAbs("hostkey"), filepath.Join(dir, "keys"))
	ts.Check(os.Mkdir(filepath.Join(dir, "etc"), 0o755))
	for name, text := range map[string]string{"keys": keys.String(), "etc/passwd": string(accounts), "config": config} {
		ts.Check(os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
	}
	ts.Check(os.MkdirAll("/run/sshd", 0o755))
	var output bytes.Buffer
	// Overlay all of /etc. A mount on /etc/passwd alone would be lost if a concurrent useradd replaced that file.
	cmd := exec.Command("unshare", "--mount", "sh", "-c",
		"mount -t overlay etc -o lowerdir=$PWD/etc:/etc /etc && exec /usr/sbin/sshd -D -e -f config")
	cmd.Dir = dir
	cmd.Stderr = &output
	ts.Check(cmd.Start())
	s.stops = append(s.stops, func() {
		cmd.Process.Kill()
		cmd.Wait()
	})
	if err := waitForPort(ts.Getenv("PORT")); err != nil {
		ts.Fatalf("sshd: %v: %s", err, output.String())
	}
}

// shortPaths implements "shortpaths", which custodiansshd implies. A socket's path may have only 107 bytes, and
// $WORK is too long for that. So it sets $SHORTWORK to a link to $WORK, and uses that in XDG_RUNTIME_DIR.
func (s *script) shortPaths(ts *testscript.TestScript, _ bool, _ []string) {
	dir, err := os.MkdirTemp("", "pim-work")
	ts.Check(err)
	s.stops = append(s.stops, func() { os.RemoveAll(dir) })
	s.shortWork = filepath.Join(dir, "work")
	ts.Check(os.Symlink(s.work, s.shortWork))
	ts.Setenv("SHORTWORK", s.shortWork)
	s.shortenRuntimeDir(ts)
}

// shortenRuntimeDir makes XDG_RUNTIME_DIR go through the link that shortPaths has made, if any.
func (s *script) shortenRuntimeDir(ts *testscript.TestScript) {
	if rest, isInWork := strings.CutPrefix(ts.Getenv("XDG_RUNTIME_DIR"), s.work); isInWork && s.shortWork != "" {
		ts.Setenv("XDG_RUNTIME_DIR", s.shortWork+rest)
	}
}
