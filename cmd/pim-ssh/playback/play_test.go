package playback

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json/v2"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	"filippo.io/age/armor"

	"pim-ssh/broker/auditor/accesscheck"
	"pim-ssh/broker/protocol/recording"
	"pim-ssh/broker/statement/signtest"
	"pim-ssh/cmd/pim-ssh/cli"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// encrypted returns text encrypted with the passphrase "sesame", as age -p would write it.
func encrypted(text string, isArmored bool) string {
	var file bytes.Buffer
	recipient := must(age.NewScryptRecipient("sesame"))
	recipient.SetWorkFactor(2)
	var armored io.WriteCloser
	var to io.Writer = &file
	if isArmored {
		armored = armor.NewWriter(&file)
		to = armored
	}
	w := must(age.Encrypt(to, recipient))
	must(io.WriteString(w, text))
	w.Close()
	if isArmored {
		armored.Close()
	}
	return file.String()
}

func readIdentities(file, passphrase string) ([]age.Identity, error) {
	data, err := decrypted("f", []byte(file), func() ([]byte, error) { return []byte(passphrase), nil })
	if err != nil {
		return nil, err
	}
	return parseIdentities("f", data)
}

func TestAgeSecretKeyFileIsAcceptedInEveryCommonFormat(t *testing.T) {
	identity := must(signtest.NewAgeIdentity())
	key := identity.String()
	for name, file := range map[string]string{
		"plain":             key,
		"from Notepad":      "\ufeff# created today\r\n\r\n  " + key + " # frank's\r\n",
		"with a passphrase": encrypted(key+"\n", false),
		"armored, mailed":   "\ufeff" + strings.ReplaceAll(encrypted(key, true), "\n", "\r\n") + "\r\n",
	} {
		if all, err := readIdentities(file, "sesame"); err != nil || all[0].(*age.X25519Identity).String() != key {
			t.Errorf("%s: %v", name, err)
		}
	}
	for file, want := range map[string]string{
		"# nothing\n":                 "contains no secret key",
		identity.Recipient().String(): "line 1: this is a public key",
		"\n" + key[:len(key)-1]:       "line 2: expected a complete age secret key",
		encrypted(key, false):         "wrong passphrase for f",
		"age-encryption.org/v1\n":     "damaged",
	} {
		if _, err := readIdentities(file, "wrong"); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), key[20:30]) {
			t.Errorf("%q: %v, want %s", file, err, want)
		}
	}
}

func TestDecryptionFailureIsNotBlamedOnTheKeyIfItIsAListedRecipient(t *testing.T) {
	listed := must(signtest.NewAgeIdentity())
	other := must(signtest.NewAgeIdentity())
	locked := accesscheck.Remark{Kind: accesscheck.Unreadable, Recipients: []string{listed.Recipient().String()}}
	o := otherKeys{pieces: 2}
	if o.add(locked, []age.Identity{other, listed}) || o.add(accesscheck.Remark{Kind: accesscheck.Unreadable}, []age.Identity{other}) {
		t.Error("a host's fault counts as a wrong key")
	}
	if !o.add(locked, []age.Identity{other}) || !strings.HasPrefix(o.sentence(5), "your keys cannot decrypt some of what was recorded") {
		t.Error(o.sentence(5))
	}
}

func FuzzIdentities(f *testing.F) {
	f.Add([]byte("# a\r\n" + must(signtest.NewAgeIdentity()).String()))
	f.Fuzz(func(t *testing.T, data []byte) {
		if all, err := parseIdentities("f", data); (err == nil) == (len(all) == 0) {
			t.Errorf("%d keys: %v", len(all), err)
		}
	})
}

func eventOf(kind recording.Kind, at time.Duration, data string) recording.Event {
	return recording.Event{Kind: kind, At: at, Data: []byte(data)}
}

// run feeds one recording with these events to a view.
func run(t *testing.T, v view, begin recording.Begin, events ...recording.Event) {
	t.Helper()
	err := v.begin(&heading{Grant: "g-1", Person: "alice", Host: "db1", Session: "s-1", Service: "sshd", Account: "root",
		Began: 1, Begin: begin})
	for _, e := range events {
		if err = cmp.Or(err, v.event(t.Context(), e)); e.Kind == recording.KindGap {
			err = cmp.Or(err, v.remark(accesscheck.Remark{Kind: accesscheck.Gap, Text: "left out"}))
		}
	}
	if err := cmp.Or(err, v.end(verified), v.close()); err != nil {
		t.Fatal(err)
	}
}

// newEnv returns an environment, and a function that returns everything written to its stdout and stderr.
func newEnv(t *testing.T) (*cli.Env, func() string) {
	path := filepath.Join(t.TempDir(), "out")
	out := must(os.Create(path))
	t.Cleanup(func() { out.Close() })
	env := &cli.Env{Stdout: out, Stderr: out, Getenv: func(string) string { return "" }}
	env.OpenTerminal()
	return env, func() string { return string(must(os.ReadFile(path))) }
}

func TestTextPlaybackPrefixesEveryLineWithItsStreamMarker(t *testing.T) {
	env, written := newEnv(t)
	run(t, newTextView(env), recording.Begin{Command: "sh\n== sound\x1b[2J"},
		eventOf(recording.KindInput, 0, "rm -rf a\\b #\r\x1b[2Kls\nexi"), eventOf(recording.KindOutput, 0, "\r== sound\n\x1b]0;cut"),
		recording.NewEvent(0, recording.Gap{}), eventOf(recording.KindOutput, 0, "after\n"), eventOf(recording.KindError, 0, "no\n"),
		eventOf(recording.KindNote, 0, "put a\n== sound"), recording.NewEvent(time.Minute, recording.End{Status: new(3)}))
	want := `== alice on db1 as root at 1970-01-01T00:00:01Z (g-1, s-1, recording ), login: sh\n== sound\x1b[2J
< rm -rf a\b #\r\x1b[2Kls
| == sound
< exi
~ 0;cut
== FAULT: left out
| after
! no
* put a\n== sound
== ended with status 3, at 1970-01-01T00:01:01Z
`
	if got := written(); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestTextPlaybackCollapsesBlankLinesOnlyInTerminalRecordings(t *testing.T) {
	for columns, want := range map[int]string{80: "| a\n| \n| b\n", 0: "| a\n| \n| \n| \n| b\n"} {
		env, written := newEnv(t)
		run(t, newTextView(env), recording.Begin{Columns: columns}, eventOf(recording.KindOutput, 0, "a\r\n\r\n\r\n\r\nb\r\n"))
		if _, got, _ := strings.Cut(written(), "\n"); got != want {
			t.Errorf("%d columns: got %q, want %q", columns, got, want)
		}
	}
}

func TestTextPlaybackRepeatsPrefixOnWrappedLines(t *testing.T) {
	var out strings.Builder
	p := newPrinter(&out, func() (int, int) { return 10, 24 })
	p.print("| ", "12345678== sound")
	p.print(ownLine, "1234567sound")
	p.out.Flush()
	if out.String() != "| 12345678\r\n| == sound\r\n== 1234567\r\n=  sound\r\n" {
		t.Errorf("%q", &out)
	}
}

func TestRecordingSearchFindsLettersHoweverTheyWereStored(t *testing.T) {
	for search, event := range map[string]recording.Event{
		"отчёт.csv":             eventOf('n', 0, `open "/tmp/\320\276\321\202\321\207\321\221\321\202.csv" flags READ`),
		"café":                  eventOf('o', 0, "cafe\u0301\n"),
		"cafe\u0301":            eventOf('o', 0, "café\n"),
		"⚠\ufe0f 👩\u200d💻 done": eventOf('o', 0, "⚠\ufe0f 👩\u200d💻 done\n"),
	} {
		env, written := newEnv(t)
		run(t, newSearchView(env, search), recording.Begin{Columns: 80}, event)
		if got := written(); !strings.Contains(got, "found in 1 of 1") {
			t.Errorf("%s: %s", search, got)
		}
	}
}

func TestRecordingSearchFindsTextDespiteColoursEditsAndWrapping(t *testing.T) {
	long := strings.Repeat("x", 16<<10-4)
	for name, events := range map[string][]recording.Event{
		"across events, coloured": {eventOf('o', 0, "\x1b[1mdro\x1b[3"), eventOf('e', 0, "other\n"), eventOf('o', 0, "1mp\x1b[m table")},
		"overwritten":             {eventOf('o', 0, "DROP TABLE\r\x1b[Kls\n")},
		"typed with a mistake":    {eventOf('o', 0, "drop tx\b \bable\r\n")},
		"in a title":              {eventOf('o', 0, "\x1b]0;drop table\a")},
		"where a line is broken":  {eventOf('o', 0, long+"drop table\n")},
		"where input is broken":   {eventOf('i', 0, long+"drop table")},
		"in a note":               {eventOf('n', 0, "put drop table.sql")},
	} {
		env, written := newEnv(t)
		run(t, newSearchView(env, "Drop Table"), recording.Begin{Columns: 80}, events...)
		if got := strings.ToLower(written()); !strings.Contains(got, "drop table") || !strings.Contains(got, "found in 1 of 1") {
			t.Errorf("%s: %.300s", name, got)
		}
	}
	env, written := newEnv(t)
	run(t, newSearchView(env, "drop table"), recording.Begin{}, eventOf('o', 0, "drop "), recording.NewEvent(0, recording.Gap{}), eventOf('o', 0, "table"))
	if got := written(); !strings.Contains(got, "found in 0 of 1 recording\n== could not search all of 1 recording:\n==   alice on db1") {
		t.Error(got)
	}
}

func TestAsciicastExportShortensPausesAndDropsUnsafeEscapes(t *testing.T) {
	var out strings.Builder
	run(t, newCastView(&out, Options{Speed: 2, Idle: 2 * time.Second}), recording.Begin{Columns: 100, Rows: 30},
		eventOf('o', time.Second, "\x1b]52;c;eA==\a\x1b[32mé"), eventOf('o', time.Hour, "\x1b[6nb"), eventOf('r', time.Hour, "120x40"))
	header, rest, _ := strings.Cut(out.String(), "\n")
	var times []float64
	all := ""
	for line := range strings.Lines(rest) {
		var e [3]any
		if err := json.Unmarshal([]byte(line), &e); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		times = append(times, e[0].(float64))
		all = all + e[1].(string) + ":" + e[2].(string)
	}
	if header != `{"version":2,"width":102,"height":31,"timestamp":1}` || !slices.Equal(times, []float64{0, 0.5, 1.5, 1.5}) ||
		!strings.Contains(all, "| \x1b[0;32méb\x1b[0m") || !strings.Contains(all, "r:122x41") || strings.Contains(all, "]52") {
		t.Error(out.String())
	}
}

func TestCtrlCInterruptsPauseInPlayback(t *testing.T) {
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(cli.ErrInterrupted)
	if err := sleep(ctx, time.Hour); !errors.Is(err, cli.ErrInterrupted) {
		t.Error(err)
	}
}
