package text

import (
	"slices"
	"testing"
)

func TestParagraphIsWrappedWithoutBreakingLongWords(t *testing.T) {
	got := WrapParagraph("open  the\npage https://example.com/a for Zoë now", 8)
	if want := []string{"open the", "page", "https://example.com/a", "for Zoë", "now"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
