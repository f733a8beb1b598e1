package text

import "testing"

func FuzzParseSize(f *testing.F) {
	for written, want := range map[string]int64{"500kB": 500_000, "1500MB": 1_500_000_000, "2GB": 2_000_000_000, "0MB": 0,
		"-1MB": 0, "1.5GB": 0, "100": 0, "MB": 0, "1 MB": 0, "1MiB": 0, "99999999999GB": 0} {
		if got, ok := ParseSize(written); got != want || ok != (want > 0) {
			f.Errorf("%q is %d, want %d", written, got, want)
		}
		f.Add(written)
	}
	f.Fuzz(func(t *testing.T, written string) {
		bytes, ok := ParseSize(written)
		if again, _ := ParseSize(Size(bytes)); ok && (bytes <= 0 || again != bytes) {
			t.Errorf("%q is %d, and read again %d", written, bytes, again)
		}
	})
}
