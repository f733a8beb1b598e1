//go:build root

package recorder

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
)

func TestOnlySystemScpSftpRsyncAndGitCommandsCountAsTransfers(t *testing.T) {
	for want, commands := range map[string][]string{
		"scp":   {`scp -t /tmp`, `scp -v -r -p -f -- -odd\ name`, `/usr/bin/scp -pf "a b" '$(c)' $HOME/* ~/{d,e}`},
		"sftp":  {`internal-sftp`, `internal-sftp -f AUTH -lINFO -R`, `/usr/lib/openssh/sftp-server `, `sudo /usr/lib/openssh/sftp-server`},
		"rsync": {`rsync --server -logDtpre.iLsfxCIvu . a\;b`, `sudo -n -u app rsync --server --sender . x`},
		"git":   {`git-upload-pack '/srv/it'\''s'`, `git-receive-pack 'r'`, `git upload-archive 'r'`},
		"": {``, `bash`, `scp a b`, `scp -S bash -t x`, `scp -t x; bash`, "scp -t x\nbash", `scp -t x | bash`, `scp -t x & bash`,
			`scp -t $(bash)`, "scp -t `bash`", `scp -t "$(bash)"`, `scp -t <(bash)`, `scp -t ${x@P}`, `scp -t $'\''`, `scp -t 'x`,
			`scp -t x #`, `scp -t x\`, `./scp -t x`, `/tmp/scp -t x`, `/usr/bin/../../tmp/scp -t x`, `LD_PRELOAD=/tmp/scp -t x`,
			`A=b scp -t x`, `rsync -e bash --server`, `rsync --server --daemon .`, `git-upload-pack --help`, `git -c a=b upload-pack r`,
			`git`, `sftp-server -- x`, `sftp-server -d`, `sudo`, `sudo -u`, `sudo -s rsync --server`, `sudo -u rsync --server`},
	} {
		for _, command := range commands {
			if got, found := transferInCommand(command); found != (want != "") || (found && got.kind != want) {
				t.Errorf("%s: got %+v, %t; want %q", command, got, found, want)
			}
		}
	}
}

// The shell is the oracle, for lines in which it has nothing to expand.
func FuzzSplitWords(f *testing.F) {
	for _, line := range []string{`a 'b c'"d\"\e" f\ g '' h#`, "a\t'\n'", `a; b`, `"$(a)"`} {
		f.Add(line)
	}
	f.Fuzz(func(t *testing.T, line string) {
		words, simple := splitWords(line)
		if !simple || strings.ContainsAny(line, "$~\x00") {
			return
		}
		shell := exec.Command("/bin/sh", "-fc", `PATH=; printf '\000%s' first `+line)
		shell.Dir = t.TempDir()
		out, err := shell.Output()
		if got := strings.Split(string(out), "\x00"); err != nil || !slices.Equal(got[2:], words) {
			t.Errorf("%q: got %q; the shell has %q, %v", line, words, got, err)
		}
	})
}

func TestLinesThatSpanSeveralReadsAreReassembled(t *testing.T) {
	var lines []string
	take := byLines("\r\n", func(line []byte) { lines = append(lines, string(line)) })
	long := strings.Repeat("x", bufferSize)
	for _, data := range []string{"a\r", "\nb\nc\r\nd", "\r\n", long} {
		take([]byte(data))
	}
	if !slices.Equal(lines, []string{"a", "b\nc", "d", long}) {
		t.Errorf("got %.20q", lines)
	}
}
