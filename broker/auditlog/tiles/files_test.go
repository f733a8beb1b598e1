package tiles

import (
	"strings"
	"testing"

	"pim-ssh/broker/protocol/logtree"
)

func FuzzReadLeaves(f *testing.F) {
	f.Add(bundles(0, testLeaves(3))[0].Data, uint64(3))
	f.Fuzz(func(t *testing.T, data []byte, width uint64) {
		if width == 0 || width > logtree.Width {
			return
		}
		leaves, err := readLeaves(data, width)
		if err == nil && string(bundles(0, leaves)[0].Data) != string(data) {
			t.Errorf("%q is framed in two ways", data)
		}
	})
}

func FuzzPath(f *testing.F) {
	f.Add("tile/0/x001/067.p/40")
	f.Add("tile/entries/000")
	f.Fuzz(func(t *testing.T, text string) {
		if _, err := CheckPath(text); err == nil && strings.Contains(text, "..") {
			t.Errorf("%q leads elsewhere", text)
		}
	})
}
