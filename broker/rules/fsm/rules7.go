package fsm

import (
	"slices"
	"strings"

	"pim-ssh/broker/statement"
)

// needsRules7 reports whether a message is too new for brokers of release 0.3.0. That is the case if it uses a newer
// field, or a user name with a dot or an escaped character.
//
// Those brokers refuse such a message without logging an event. Before rules version 7 they may still be in the
// cluster, so newer brokers must do the same.
func needsRules7(b statement.Body) bool {
	switch b := b.(type) {
	case statement.Report:
		return b.HasFields() || hasNewName(b)
	case statement.Restore:
		return b.HasFields() || hasNewName(b)
	case statement.Request:
		return b.Admin != "" || hasNewName(b)
	}
	return hasNewName(b)
}

func hasNewName(b statement.Body) bool {
	names := []statement.Person{b.Header().Person}
	switch b := b.(type) {
	case statement.Block:
		names = append(names, b.Of)
	case statement.SubjectBlock:
		names = append(names, b.Of)
	case statement.Factor:
		names = append(names, b.Of)
	case statement.Attestation:
		names = append(names, b.People...)
	case statement.Drill:
		names = append(names, b.Custodians...)
	case statement.Report:
		// Collect the custodians' names from the lines of a break-glass report. Calling b.Custodians() would not be
		// enough, because it returns nothing if the report is about a drill.
		for _, item := range b.Items {
			if custodian, is := strings.CutPrefix(item, statement.ItemCustodian); is && b.What.Entry() {
				name, _, _ := strings.Cut(custodian, ": ")
				names = append(names, statement.Person(name))
			}
		}
	case statement.Enrolment:
		if token, err := statement.Open(b.Token); err == nil { // an invalid token is refused later
			names = append(names, token.Body.Header().Person)
		}
	}

	return slices.ContainsFunc(names, statement.Person.IsDotted) ||
		slices.ContainsFunc(names, statement.Person.IsEscaped)
}
