package yamlfile

import (
	"strings"
	"testing"
	"unicode/utf8"
)

func TestShorteningTextNeverSplitsAUTF8Character(t *testing.T) {
	if got := Shorten("x" + strings.Repeat("é", 40)); !utf8.ValidString(got) {
		t.Errorf("%q is not valid UTF-8", got)
	}
}
