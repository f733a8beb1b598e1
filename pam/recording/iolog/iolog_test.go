//go:build root

package iolog

import (
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/broker/protocol/recording"
)

func appendTo(t *testing.T, dir, name, content string) {
	t.Helper()
	f, err := os.OpenFile(filepath.Join(dir, name), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err == nil {
		defer f.Close()
		_, err = f.WriteString(content)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func readAll(r *Reader) (events []recording.Event, err error) {
	for {
		e, err := r.Next()
		if err != nil {
			return events, err
		}
		events = append(events, e)
	}
}

func TestReaderParsesIOLogWrittenByRealSudo(t *testing.T) {
	dir := t.TempDir()
	appendTo(t, dir, "sudoers", "Defaults !fqdn, !syslog, !pam_session, !pam_acct_mgmt, log_input, log_output, !compress_io, "+
		"iolog_dir="+dir+", iolog_file=log\nroot ALL=(ALL) ALL\n")
	sudo := exec.Command("unshare", "--mount", "--uts", "sh", "-ec", `echo localhost >/proc/sys/kernel/hostname
		mount --bind sudoers /etc/sudoers; echo in | sudo /bin/sh -c 'cat; echo err >&2' "$0"`, "\x01\xff\"\n")
	sudo.Dir = dir
	sudo.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if out, err := sudo.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	r := NewReader(filepath.Join(dir, "log"))
	defer r.Close()
	if begin, err := r.Begin(); err != nil || !r.Complete() ||
		begin != (recording.Begin{Command: "/bin/sh -c 'cat; echo err >&2' '\x01\ufffd\"\n'"}) {
		t.Errorf("got %#v, %v; complete: %t", begin, err, r.Complete())
	}
	events, err := readAll(r)
	got := map[recording.Kind]string{}
	for _, e := range events {
		got[e.Kind] += string(e.Data)
	}
	if diff := cmp.Diff(map[recording.Kind]string{'i': "in\n", 'o': "in\n", 'e': "err\n"}, got); diff != "" || err != io.EOF {
		t.Error(diff, err)
	}
}

func TestReaderFollowsGrowingLogAndOmitsKeystrokes(t *testing.T) {
	dir := t.TempDir()
	r := NewReader(dir)
	defer r.Close()
	want := func(want ...recording.Event) {
		t.Helper()
		got, err := readAll(r)
		if diff := cmp.Diff(want, got); diff != "" || err != io.EOF || r.Complete() {
			t.Error(diff, err)
		}
	}
	want()
	long := strings.Repeat("y", recording.MaxData)
	appendTo(t, dir, "ttyout", "$ "+long+"z")
	appendTo(t, dir, "timing", "4 0.250000000 2\n3 1.000000000 7\n7 0.5 TSTP\n5 0.250000000 40 1")
	want(recording.Event{Kind: 'o', At: 250 * time.Millisecond, Data: []byte("$ ")})
	appendTo(t, dir, "timing", "20\n4 0.000000001 65537\n")
	want(recording.Event{Kind: 'r', At: 2 * time.Second, Data: []byte("120x40")},
		recording.Event{Kind: 'o', At: 2 * time.Second, Data: []byte(long)},
		recording.Event{Kind: 'o', At: 2 * time.Second, Data: []byte("z")})
}

func TestDamagedLogIsAnError(t *testing.T) {
	for timing, want := range map[string]string{
		"4 0.1 9\n":               "is shorter than",
		"1 0.1 9\n":               "no such file",
		"4 soon 1\n":              "not a valid line of sudo's timing",
		"\x1f\x8b\n":              "not a valid line of sudo's timing",
		strings.Repeat("4", 5000): "more than 1024 bytes",
	} {
		dir := t.TempDir()
		appendTo(t, dir, "ttyout", "")
		appendTo(t, dir, "timing", timing)
		r := NewReader(dir)
		if _, err := readAll(r); !strings.Contains(err.Error(), want) {
			t.Errorf("%.20q: got %v, want %q", timing, err, want)
		}
		r.Close()
	}
}

func FuzzParseEntry(f *testing.F) {
	for _, line := range []string{"4 0.25 2\n", "5 0.1 40 120\n", "7 1.0 CONT\n", "0 -1 -1"} {
		f.Add(line)
	}
	f.Fuzz(func(t *testing.T, line string) {
		if e, err := ParseEntry(line); err == nil && (e.Delay < 0 || e.Bytes < 0 || (e.Bytes > 0 && e.File == "") || e.File == "ttyin") {
			t.Errorf("%q: got %+v", line, e)
		}
	})
}
