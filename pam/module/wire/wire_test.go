package wire

import (
	"bytes"
	"encoding/hex"
	"errors"
	"io"
	"os"
	"strconv"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/google/go-cmp/cmp"
)

// row is one line of a file of test vectors: a description, the bytes, and their meaning. The tests of the C module
// read the same files.
type row struct {
	sentence string
	bytes    []byte
	is       string
	says     []string
}

func vectors(t testing.TB, name string) []row {
	t.Helper()
	text, err := os.ReadFile("testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	var rows []row
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		f := strings.Split(strings.TrimSuffix(line, "\n"), "\t")
		b, err := hex.DecodeString(f[1])
		if err != nil {
			t.Fatalf("%s: the row %q is malformed: %v", name, f[0], err)
		}
		rows = append(rows, row{f[0], b, f[2], f[3:]})
	}
	return rows
}

// questions returns the test vectors of all questions, including those that only Go programs send.
func questions(t testing.TB) []row {
	return append(vectors(t, "questions.tsv"), vectors(t, "asks.tsv")...)
}

func TestEncodingOfQueriesToTheAgentMatchesTestVectors(t *testing.T) {
	for _, v := range questions(t) {
		t.Run(v.sentence, func(t *testing.T) {
			q, err := decodeQuestion(v.bytes)
			if v.is == "bad" {
				if err == nil {
					t.Fatalf("read as %#v, want an error", q)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			want := blank(v.is[0])
			for i, f := range want.fields() {
				*f = v.says[i]
			}
			if diff := cmp.Diff(want, q); diff != "" {
				t.Errorf("read differs (-want +got):\n%s", diff)
			}
			if b, err := EncodeQuestion(q); err != nil || !bytes.Equal(b, v.bytes) {
				t.Errorf("written as %x (%v), want %x", b, err, v.bytes)
			}
		})
	}
}

func TestAnswerEncodingMatchesTestVectors(t *testing.T) {
	for _, v := range vectors(t, "answers.tsv") {
		t.Run(v.sentence, func(t *testing.T) {
			a, err := ReadAnswer(iotest.OneByteReader(bytes.NewReader(v.bytes)))
			if v.is == "bad" {
				if err == nil || a != (Answer{}) {
					t.Fatalf("read as %+v with error %v, want a denial and an error", a, err)
				}
				return
			}
			seconds, bad := strconv.ParseUint(v.says[0], 10, 32)
			want := Answer{Allow: v.is == "allow", Seconds: uint32(seconds), Principal: v.says[1], Session: v.says[2],
				RunAs: v.says[3], Text: v.says[4], Record: strings.Join(v.says[5:], "")}
			if err != nil || bad != nil || a != want {
				t.Errorf("read as %+v (%v, %v), want %+v", a, err, bad, want)
			}
			if v.bytes[8] > allowed {
				return // such a verdict denies, but no encoder writes it
			}
			if b, err := encodeAnswer(a); err != nil || !bytes.Equal(b, v.bytes) {
				t.Errorf("written as %x (%v), want %x", b, err, v.bytes)
			}
		})
	}
}

func TestAnswerWithNoFieldsSetDeniesAccess(t *testing.T) {
	b, err := encodeAnswer(Answer{})
	if err != nil {
		t.Fatal(err)
	}
	if a, err := DecodeAnswer(b); err != nil || a.Allow {
		t.Errorf("read back as %+v, %v", a, err)
	}
}

func TestQueryWithANULByteOrAnOversizedFieldCannotBeEncoded(t *testing.T) {
	questions := map[string]struct {
		q    Question
		want error
	}{
		"a NUL in a field":             {&Account{User: "al\x00ce"}, errNUL},
		"a NUL at its start":           {&Account{User: "\x00"}, errNUL},
		"a field over 65535 bytes":     {&Open{AuthInfo: strings.Repeat("x", 65536)}, errSize},
		"a question one byte too long": {&Open{AuthInfo: strings.Repeat("x", maxQuestion-17+1)}, errSize},
		"a question of the full size":  {&Open{AuthInfo: strings.Repeat("x", maxQuestion-17)}, nil},
	}
	for sentence, c := range questions {
		t.Run(sentence, func(t *testing.T) {
			var b bytes.Buffer
			if err := WriteQuestion(&b, c.q); !errors.Is(err, c.want) {
				t.Errorf("got %v, want %v", err, c.want)
			}
			if _, err := ReadQuestion(&b); (err == nil) != (c.want == nil) {
				t.Errorf("reading it back: %v", err)
			}
		})
	}
}

func TestOversizedAllowAnswerIsSentAsDenial(t *testing.T) {
	var b bytes.Buffer
	err := WriteAnswer(&b, Answer{Allow: true, Seconds: 9, Text: strings.Repeat("x", MaxAnswer)})
	if !errors.Is(err, errSize) {
		t.Errorf("got %v, want %v", err, errSize)
	}
	if a, err := ReadAnswer(&b); err != nil || a != (Answer{}) {
		t.Errorf("sent %+v (%v), want a bare denial", a, err)
	}
}

func TestAllowAnswerWithNULIsSentAsDenial(t *testing.T) {
	var b bytes.Buffer
	err := WriteAnswer(&b, Answer{Allow: true, Principal: "\x00"})
	if a, bad := ReadAnswer(&b); !errors.Is(err, errNUL) || bad != nil || a != (Answer{}) {
		t.Errorf("%v; sent %+v (%v), want a bare denial", err, a, bad)
	}
}

func TestMalformedFramesAreRefused(t *testing.T) {
	for frame, want := range map[string]error{
		"\x08\x00\x00\x00PIM1B\x01\x00\x00": errNUL,
		"\x09\x00\x00\x00PIM1B\x01\x00a":    errShort,
		"\x08\x00\x00\x00PIM1B\x02\x00a":    errShort,
	} {
		if _, err := decodeQuestion([]byte(frame)); !errors.Is(err, want) {
			t.Errorf("%q: got %v, want %v", frame, err, want)
		}
	}
	if q, err := ReadQuestion(strings.NewReader("\x07\x00\x00\x00PIM1B")); err == nil {
		t.Errorf("the missing bytes were read as zeros: %+v", q)
	}
}

func TestFailedWriteIsAnError(t *testing.T) {
	r, w := io.Pipe()
	r.Close()
	if err := WriteQuestion(w, &Status{}); err == nil {
		t.Error("the question counts as sent")
	}
}

func TestReadingAQueryConsumesExactlyOneMessage(t *testing.T) {
	var b bytes.Buffer
	first := &Account{User: "alice"}
	second := &Account{User: "mallory"}
	for _, q := range []Question{first, second} {
		if err := WriteQuestion(&b, q); err != nil {
			t.Fatal(err)
		}
	}
	q, err := ReadQuestion(iotest.OneByteReader(&b))
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(Question(first), q); diff != "" {
		t.Errorf("read differs (-want +got):\n%s", diff)
	}
	if b.Len() == 0 {
		t.Error("the second question was read too")
	}
}

func TestOversizedQueryIsRejectedBeforeItsBodyIsRead(t *testing.T) {
	r := io.MultiReader(strings.NewReader("\xff\xff\xff\xff"), iotest.ErrReader(errors.New("was read on")))
	if _, err := ReadQuestion(r); !errors.Is(err, errSize) {
		t.Errorf("got %v, want %v", err, errSize)
	}
	if _, err := ReadQuestion(strings.NewReader("\x10\x00\x00\x00PIM1A")); err == nil {
		t.Error("a question cut short was read")
	}
}

func FuzzQuestion(f *testing.F) {
	for _, v := range questions(f) {
		f.Add(v.bytes)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		q, err := decodeQuestion(b)
		if err != nil {
			return
		}
		if again, err := EncodeQuestion(q); err != nil || !bytes.Equal(again, b) {
			t.Errorf("%x was read as %#v and written as %x (%v)", b, q, again, err)
		}
	})
}

func FuzzAnswer(f *testing.F) {
	for _, v := range vectors(f, "answers.tsv") {
		f.Add(v.bytes)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		a, err := DecodeAnswer(b)
		if err != nil {
			if a != (Answer{}) {
				t.Errorf("%x: an error beside %+v", b, a)
			}
			return
		}
		want := bytes.Clone(b)
		if want[8] != allowed {
			want[8] = 0
		}
		if again, err := encodeAnswer(a); err != nil || !bytes.Equal(again, want) {
			t.Errorf("%x was read as %+v and written as %x (%v)", b, a, again, err)
		}
	})
}
