package policy

import (
	"strings"
	"testing"
)

func TestDeprecatedMethodsDoNotPretendWhenUnconnected(t *testing.T) {
	doc := example()
	if got := doc.Warnings(0); len(got) != 1 || !strings.Contains(got.Error(), "was not checked") {
		t.Errorf("Warnings: %v", got)
	}
}
