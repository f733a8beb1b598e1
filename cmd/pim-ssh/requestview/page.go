package requestview

import (
	"pim-ssh/cmd/pim-ssh/requestview/earlier"
	"pim-ssh/cmd/pim-ssh/term"
)

// Page is a request's card, arranged for a browser on a desktop or a phone.
type Page struct {
	Summary
	Warnings      []string // warnings that sessions may still be running although the grant has ended
	Facts, Folded []term.Field
	Earlier       earlier.History
}

// NewPage arranges a card for a browser. The caller must already have called confirmation.AddTo on the card.
func NewPage(s Summary, card term.Card, confirmation Confirmation) Page {
	p := Page{Summary: s, Warnings: confirmation.warnings()}
	if confirmation.Warning != "" {
		p.Status = Unconfirmed
	}
	for _, f := range card.Fields {
		switch {
		case f.InSummary:
		case f.Minor:
			p.Folded = append(p.Folded, f)
		default:
			p.Facts = append(p.Facts, f)
		}
	}
	return p
}

// Title returns a title that is short enough for a browser tab.
func (p Page) Title() string { return string(p.Role) + " for " + string(p.Who) }
