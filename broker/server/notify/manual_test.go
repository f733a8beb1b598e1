package notify

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
)

func TestEachServiceInTheManualHasAMockAndItsLimit(t *testing.T) {
	manual, err := os.ReadFile("../../../packaging/doc/integrate/notifications.md")
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(string(manual), "| given up at once |\n|---|---|---|---|\n")
	table, _, _ = strings.Cut(table, "\n\n")
	for row := range strings.SplitSeq(table, "\n") {
		cells := regexp.MustCompile(`^\| ([^|]+) \| [^|]+ \| ([\d ]+) \|`).FindStringSubmatch(row)
		if cells == nil {
			t.Fatalf("%q is no row of the table of services", row)
		}
		c, mocked := chatCases[strings.ToLower(strings.Replace(cells[1], "any that takes text", "generic", 1))]
		if !mocked {
			t.Fatalf("%s has no mock", cells[1])
		}
		if limit := newTestChat(t, c, c.urls[0]).sender.(*chat).limit; fmt.Sprint(limit) != strings.ReplaceAll(cells[2], " ", "") {
			t.Errorf("%s takes %d bytes, and the manual says %s", cells[1], limit, cells[2])
		}
	}
	if others := fmt.Sprintf("Its %d other schemes", len(libraryLimits)); !strings.Contains(string(manual), others) {
		t.Errorf("the manual lacks %q", others)
	}
}
