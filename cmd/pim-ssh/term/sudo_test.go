package term

import (
	"strings"
	"testing"
)

func TestLineWrappedSudoCommandNeverLooksLikeTwoCommands(t *testing.T) {
	const command = "/usr/bin/rm -f /run/app.lock /usr/bin/systemctl restart app"
	for layout, show := range map[string]func(*Terminal, string){
		"card":    func(to *Terminal, line string) { to.Card(Card{Fields: []Field{NewField("gives", line)}}) },
		"quote":   func(to *Terminal, line string) { to.Card(Card{Fields: []Field{{Lines: []string{line}, Quoted: true}}}) },
		"table":   func(to *Terminal, line string) { to.WholeTable([]string{"N", "WHAT"}, [][]string{{"1", line}}) },
		"message": func(to *Terminal, line string) { to.Result("  1 %s", line) },
	} {
		t.Run(layout, func(t *testing.T) {
			for _, start := range []string{"sudo as root: ", "app now runs as root: ", "sudo ran: ", "sudo -u root "} {
				for columns := 40; columns < 100; columns++ {
					var shown strings.Builder
					show(New(&shown, nil, Options{Columns: columns, WrapResults: columns}), start+command)
					above := ""
					for row := range strings.SplitSeq(shown.String(), "\n") {
						looksLikeAnother := strings.Contains(above, "/") && strings.HasPrefix(strings.TrimLeft(row, " │"), "/")
						if looksLikeAnother != strings.HasSuffix(above, ` \`) || width(row) > columns {
							t.Fatalf("at %d columns:\n%s", columns, &shown)
						}
						above += row
					}
				}
			}
		})
	}
}
