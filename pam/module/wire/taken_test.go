package wire

import (
	"bytes"
	"strings"
	"testing"
)

func takenBytes(t testing.TB, input string) []byte {
	var b bytes.Buffer
	if err := WriteTaken(&b, Answer{Allow: true, Text: strings.Repeat("x", 1000), Record: "true", Seconds: 1}, input); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func TestInputOfACommandArrivesWholeOrNotAtAll(t *testing.T) {
	for _, input := range []string{"", "rm -r /tmp/x\n", strings.Repeat("x", 16<<10)} {
		whole := takenBytes(t, input)
		if a, got, err := ReadTaken(bytes.NewReader(whole)); !a.Allow || a.Seconds != 1 || string(got) != input || err != nil {
			t.Errorf("%.20q: got %.20q, %v", input, got, err)
		}
		for _, size := range []int{len(whole) - 1, len(whole) - max(len(input), 2)} {
			if a, _, err := ReadTaken(bytes.NewReader(whole[:size])); a.Allow || err == nil {
				t.Errorf("%.20q: %d of %d bytes are accepted", input, size, len(whole))
			}
		}
	}
}

func FuzzReadTaken(f *testing.F) {
	f.Add(takenBytes(f, "id\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		if a, input, err := ReadTaken(bytes.NewReader(data)); (err != nil && a.Allow) || !bytes.Contains(data, input) {
			t.Errorf("got %+v, %q, %v", a, input, err)
		}
	})
}
