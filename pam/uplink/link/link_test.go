package link

import (
	"bytes"
	"crypto/ed25519"
	"errors"
	"io"
	"io/fs"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
)

func message(kind Kind, body string) string {
	var b bytes.Buffer
	_ = Write(&b, kind, []byte(body))
	return b.String()
}

// pipe returns root's end of an in-memory connection, and runs peer on the other end. It works in a synctest bubble.
func pipe(t testing.TB, peer func(net.Conn)) *conn {
	root, other := net.Pipe()
	go func() {
		defer other.Close()
		peer(other)
	}()
	t.Cleanup(func() { root.Close() })
	return &conn{socket: root, failed: down, close: func() { root.Close() }}
}

// sends returns a peer that sends data and closes the connection.
func sends(data string) func(net.Conn) {
	return func(c net.Conn) { _, _ = io.WriteString(c, data) }
}

// A report is dropped when brokers refuse it, so a broken uplink must never look like a refusal.
func TestBrokenUplinkIsReportedAsUnavailableNotAsRefusal(t *testing.T) {
	for sentence, c := range map[string]struct {
		peer func(net.Conn)
		says string
	}{
		"nothing":          {sends(""), "it closed the connection"},
		"half a message":   {sends(message(KindDone, "12345")[:7]), "it closed the connection"},
		"four gigabytes":   {sends("D\xff\xff\xff\xff"), "too large"},
		"one byte too big": {sends(message(KindDone, strings.Repeat("1", maxShort+1))), "too large"},
		"another kind":     {sends(message(KindAsk, "1")), "kind 'A' instead of 'D'"},
		"another type":     {sends(message(KindDone, `"one"`)), "JSON string"},
		"an unknown error": {sends(message(KindFailed, `{"kind":"fine","message":""}`)), `unknown kind "fine"`},
		"no error":         {sends(message(KindFailed, "\x1b[2J")), "invalid character"},
		"silence":          {func(c net.Conn) { _, _ = io.Copy(io.Discard, c) }, "it is not responding"},
		"a byte a second": {func(c net.Conn) {
			for _, b := range []byte(message(KindDone, strings.Repeat(" ", 100)+"1")) {
				if _, err := c.Write([]byte{b}); err != nil {
					return
				}
				time.Sleep(time.Second)
			}
		}, "it is not responding"},
	} {
		t.Run(sentence, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				conn := pipe(t, c.peer)
				var index uint64
				err := conn.decodeDone(maxShort, callTimeout, &index)
				if !errors.Is(err, ErrDown) || broker.KindOf(err) != broker.Unavailable || !strings.Contains(err.Error(), c.says) {
					t.Errorf("got %v, want %q", err, c.says)
				}
				conn.close()
				time.Sleep(time.Second) // the peer notices it
			})
		})
	}
}

func TestRevisionListDecodingRejectsMalformedOrTooManyEntries(t *testing.T) {
	tiny := `{"payload":"eA==","signatures":["eA=="]}`
	for list, want := range map[string]int{
		"[]":                          0,
		"[" + tiny + "," + tiny + "]": 2,
		"[" + tiny + ",{},{}]":        -1,
		"[" + tiny:                    -1,
		tiny:                          -1,
		"[" + strings.Repeat(tiny+",", maxRevisions) + tiny + "]": -1,
	} {
		var got revisions
		if err := statement.DecodeStrict([]byte(list), &got); (err != nil) != (want < 0) || (err == nil && len(got) != want) {
			t.Errorf("%.100s: %d revisions and error %v, want %d", list, len(got), err, want)
		}
	}
}

func TestMissingUplinkErrorNamesSocketPath(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "sock")
	_, err := Uplink{Socket: socket}.Open(t.Context(), Route{}, nil)
	if !errors.Is(err, ErrDown) || !strings.Contains(err.Error(), "cannot connect to "+socket) {
		t.Error(err)
	}
}

func TestErrorFromTheUplinkKeepsItsKindButLosesControlCharacters(t *testing.T) {
	long := strings.Repeat("x", 2*MaxText)
	err := parseFailure([]byte(`{"kind":"missing","message":"a\u001b[2J\nb` + long + `","hint":"c\rd","cause":"e\u0007f","unknown_host":true}`))
	refusal, _ := errors.AsType[*broker.Error](err)
	if !strings.HasPrefix(refusal.Msg, "a [2J b") || len(refusal.Msg) > MaxText || refusal.Hint != "c d" || refusal.Err.Error() != "e f" {
		t.Errorf("%.40q (%d bytes), %q, %q", refusal.Msg, len(refusal.Msg), refusal.Hint, refusal.Err)
	}
	if !errors.Is(err, fs.ErrNotExist) || !IsUnknownHost(err) || IsWrongBroker(err) || errors.Is(err, ErrDown) {
		t.Errorf("it is classed wrongly: %+v", refusal.Err)
	}
}

func TestStreamContinuesAfterBadFrameAndTimesOutOnSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &Stream{conn: pipe(t, func(c net.Conn) {
			sends(message(KindItem, "{") + message(KindItem, strings.Repeat("x", watch.MaxFrame)) +
				message(KindItem, `{"index":7,"beat":"2026-01-01T00:00:00Z"}`))(c)
			_, _ = io.Copy(io.Discard, c)
		})}
		for range 2 {
			if _, err := s.Next(); !errors.As(err, new(*watch.BadFrame)) || s.Position() != nil {
				t.Fatalf("a bad frame gave %v", err)
			}
		}
		if frame, err := s.Next(); err != nil || frame.Beat == 0 || *s.Position() != 7 {
			t.Fatalf("%+v, %v", frame, err)
		}
		if _, err := s.Next(); !errors.Is(err, ErrDown) || *s.Position() != 7 {
			t.Errorf("silence gave %v", err)
		}
	})
}

func TestHostKeySignsOnlyTLSHandshakesForUplink(t *testing.T) {
	public, identity, _ := ed25519.GenerateKey(nil)
	signature := func(question string) (reply []byte) {
		read := make(chan []byte)
		go signHandshakes(pipe(t, func(c net.Conn) {
			sends(question)(c)
			_, body, _ := Read(c, maxShort)
			read <- body
		}), identity)
		return <-read
	}
	for _, size := range []int{32, 48} {
		hash := strings.Repeat("h", size)
		want := strings.Repeat(" ", 64) + "TLS 1.3, client CertificateVerify\x00" + hash
		if !ed25519.Verify(public, []byte(want), signature(message(KindAsk, hash))) {
			t.Errorf("a hash of %d bytes was not signed as TLS 1.3 wants it", size)
		}
	}
	for _, question := range []string{message(KindAsk, ""), message(KindAsk, strings.Repeat("h", 33)),
		message(KindAsk, "SSHSIG"+strings.Repeat("h", 100)), message(KindDone, strings.Repeat("h", 32))} {
		if reply := signature(question); reply != nil {
			t.Errorf("%q was answered", question)
		}
	}
}

// FuzzUplink gives the same bytes to each reader of root's.
func FuzzUplink(f *testing.F) {
	f.Add(message(KindItem, `{"index":7,"beat":"2026-01-01T00:00:00Z"}`) + message(KindItem, `{"policy":{}}`))
	f.Add(message(KindFailed, `{"kind":"denied","message":"\u001b","hint":"x"}`))
	f.Add(message(KindDone, `[{"payload":"e30=","signatures":[]}]`))
	f.Add("I\xff\xff\xff\xff")
	f.Fuzz(func(t *testing.T, data string) {
		var proofs []statement.Proof
		errs := []error{pipe(t, sends(data)).decodeDone(maxPolicies, callTimeout, &proofs)}
		for s := (&Stream{conn: pipe(t, sends(data))}); ; {
			if _, err := s.Next(); err != nil && !errors.As(err, new(*watch.BadFrame)) {
				errs = append(errs, err)
				break
			}
		}
		for _, err := range errs {
			if err != nil && (broker.KindOf(err) == "" || text.Printable(err.Error()) != err.Error() || len(err.Error()) > 2*MaxText) {
				t.Errorf("%q", err)
			}
		}
	})
}
