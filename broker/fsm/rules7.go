package fsm

import (
	"slices"
	"strings"

	"pim-ssh/broker/statement"
)

// needsRules7 reports whether a message is too new for brokers of release 0.3.0: it has a new field, or a name with a
// dot or an escape. Before rules version 7 the cluster may include such brokers, so newer brokers must also refuse the
// message without logging an event.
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
		// Parse the custodians' names from the items. The Custodians method cannot be used, because it returns nothing
		// for the report of a drill.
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
