package text

import "testing"

func TestDecodeNormalizesByteOrderMarkCRLFAndUTF16(t *testing.T) {
	for sentence, c := range map[string]struct{ saved, want string }{
		"nothing":                        {"", ""},
		"plain UTF-8":                    {"ä\nb\n", "ä\nb\n"},
		"a byte order mark and CRLF":     {"\ufeffä\r\nb\r\n", "ä\nb\n"},
		"PowerShell's UTF-16":            {"\xff\xfe\xe4\x00\r\x00\n\x00", "ä\n"},
		"big-endian UTF-16, a surrogate": {"\xfe\xff\xd8\x3d\xdd\x11\x00\n", "🔑\n"},
		"a CR that hides text stays":     {"a: b\r# comment\n", "a: b\r# comment\n"},
		"a later byte order mark stays":  {"a\n\ufeffb\n", "a\n\ufeffb\n"},
		"UTF-16 that is cut short stays": {"\xff\xfea\x00b", "\xff\xfea\x00b"},
		"half of a surrogate pair stays": {"\xfe\xff\xd8\x3d\x00a", "\xfe\xff\xd8\x3d\x00a"},
		"another code page is no guess":  {"\xe4\n", "\xe4\n"},
	} {
		if got := string(Decode([]byte(c.saved))); got != c.want {
			t.Errorf("%s: got %q, want %q", sentence, got, c.want)
		}
	}
}
