package summary

import (
	"regexp"
	"strconv"
)

// CSVHeader names the cells of Event.CSV.
func CSVHeader() []string {
	return []string{"id", "at", "kind", "detail", "actor", "person", "role", "hosts", "request", "duration", "ticket",
		"source", "what", "why"}
}

// formula matches where a spreadsheet may begin a formula. Many split a line at semicolons, whatever the quotes say.
var formula = regexp.MustCompile(`(^|[;\t\r\n])([\s\p{Z}"]*[=+\-@＝＋－＠])`)

// CSV returns the row's cells. An apostrophe stands before what a spreadsheet would compute.
func (e Event) CSV() []string {
	duration := ""
	if e.Duration != 0 {
		duration = strconv.Itoa(int(e.Duration))
	}
	text := func(cell string) string { return formula.ReplaceAllString(cell, "$1'$2") }
	return []string{e.ID, e.At.String(), string(e.Kind), e.Detail, e.Actor, string(e.Person), string(e.Role),
		Join(e.Scope(), " "), string(e.Request), duration, text(e.Ticket), text(e.Source), text(e.What), text(e.Why)}
}
