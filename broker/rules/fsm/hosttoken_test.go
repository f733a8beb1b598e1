package fsm

import (
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func TestEnrolmentInvalidatesEarlierTokensForSameHostName(t *testing.T) {
	underBothRules(t, func(t *testing.T, dep *deployment, isNew bool) {
		before := dep.signToken("db3", "web", "dave")
		dep.now++
		used := dep.signToken("db3", "db", "dave")
		dep.now++
		after := dep.signToken("db3", "web", "dave")
		otherName := dep.signToken("db4", "db", "dave")
		dep.now++
		dep.accept(dep.signEnrolmentWith("db3", "first", used))
		dep.accept(dep.signRemoval("dave", "db3"))
		dep.reload()

		dep.accept(dep.signEnrolmentWith("db4", "db4", otherName))
		if !isNew {
			dep.accept(dep.signEnrolmentWith("db3", "second", before))
			return
		}
		dep.wantCode("token-superseded", dep.signEnrolmentWith("db3", "second", before))
		dep.wantCode("token-superseded", dep.signEnrolmentWith("db3", "second", after))
	})
}

func TestReplacementHostTokenCanBeSignedBeforeOldHostIsRemoved(t *testing.T) {
	underBothRules(t, func(t *testing.T, dep *deployment, _ bool) {
		dep.accept(dep.signEnrolmentWith("db3", "first", dep.signToken("db3", "db", "dave")))
		token := dep.signToken("db3", "web", "dave")
		dep.now++
		dep.accept(dep.signRemoval("dave", "db3"))
		dep.accept(dep.signEnrolmentWith("db3", "second", token))
	})
}

func TestEnrolmentTokensSignedInABatchAreRefusedUnderOldRules(t *testing.T) {
	underBothRules(t, func(t *testing.T, dep *deployment, isNew bool) {
		tokens := []statement.HostToken{
			bodyOf[statement.HostToken](dep.signToken("db3", "db", "dave")),
			bodyOf[statement.HostToken](dep.signToken("db4", "db", "dave")),
		}
		root, err := statement.BatchTokens(tokens)
		if err != nil {
			t.Fatal(err)
		}
		token, err := statement.SignPayload("host-token-batch", root[:], key("dave"))
		if err != nil {
			t.Fatal(err)
		}
		if token.Payload, err = statement.Encode(tokens[0]); err != nil {
			t.Fatal(err)
		}
		index := dep.state.Index()
		_, err = dep.file(dep.signEnrolmentWith("db3", "db3", token))
		isLogged := dep.state.Index() > index
		if (err == nil) != isNew || isLogged != isNew {
			t.Errorf("logged: %v, %v", isLogged, err)
		}
	})
}

func TestOperatorCannotEnrolHostsWhileTheirRemovalIsPending(t *testing.T) {
	underBothRules(t, func(t *testing.T, dep *deployment, isNew bool) {
		dep.accept(dep.signRevision(func(doc *policy.Document) {
			addCustodians(doc)
			doc.Operators = []statement.Person{"carol", "dave"}
			doc.Stewards.Delay = 600
		}))
		dep.accept(dep.signRevision(func(doc *policy.Document) {
			doc.Operators = []statement.Person{"bob", "carol"}
			doc.Pins = map[statement.Key][]policy.Pin{doc.People["dave"].Keys[0]: {}}
		}))
		dep.accept(dep.signEnrolmentWith("db3", "db3", dep.signToken("db3", "db", "carol")))
		late := dep.signEnrolmentWith("db4", "db4", dep.signToken("db4", "db", "dave"))
		if isNew {
			dep.wantCode("token-operator-leaving", late)
		} else {
			dep.accept(late)
		}
	})
}
