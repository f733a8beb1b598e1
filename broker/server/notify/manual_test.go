package notify

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// tableOf returns a page of the manual, and the rows of its table that has this header.
func tableOf(t *testing.T, path, header string) (string, []string) {
	page, err := os.ReadFile("../../../packaging/doc/" + path)
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(string(page), header+"\n")
	table, _, _ = strings.Cut(table, "\n\n")
	rows := strings.Split(table, "\n")
	if len(rows) < 2 {
		t.Fatalf("%s has no table %s", path, header)
	}
	return string(page), rows[1:]
}

func TestEveryDocumentedChatServiceHasMockAndMatchingSizeLimit(t *testing.T) {
	_, inGuide := tableOf(t, "integrate/notifications.md", "| Service | URL |")
	manual, rows := tableOf(t, "reference/destinations.md", "| Service | Bytes per message | Dropped without retrying |")
	if !slices.EqualFunc(inGuide, rows, func(a, b string) bool { return strings.Fields(a)[1] == strings.Fields(b)[1] }) {
		t.Error("the guide and the reference list different services")
	}
	for _, row := range rows {
		cells := regexp.MustCompile(`^\| ([^|]+) \| ([\d ]+) \|`).FindStringSubmatch(row)
		if cells == nil {
			t.Fatalf("%q is no row of the table of services", row)
		}
		c, mocked := chatCases[strings.ToLower(cells[1])]
		if !mocked {
			t.Fatalf("%s has no mock", cells[1])
		}
		if limit := newTestChat(t, c, c.urls[0]).sender.(*chat).limit; fmt.Sprint(limit) != strings.ReplaceAll(cells[2], " ", "") {
			t.Errorf("%s takes %d bytes, and the manual says %s", cells[1], limit, cells[2])
		}
	}
	if others := fmt.Sprintf("Its %d other schemes", len(libraryServices)); !strings.Contains(manual, others) {
		t.Errorf("the manual lacks %q", others)
	}
}
