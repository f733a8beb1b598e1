package text

import "testing"

func TestClosestWordIsSuggestedForATypo(t *testing.T) {
	fields := []string{"hosts", "accounts", "approvals", "longest", "default"}
	for word, want := range map[string]string{
		"approvers": "approvals", "apporvals": "approvals", "acounts": "accounts", "longset": "longest",
		"host": "hosts",
		"x":    "", "": "", "blockchain": "", "hosts": "", "default_window": "",
	} {
		if got, _ := Nearest(word, fields); got != want {
			t.Errorf("%q means %q, want %q", word, got, want)
		}
	}
	if got, _ := Nearest("bab", []string{"bub", "bob"}); got != "bob" {
		t.Errorf("of equals: %q", got)
	}
}
