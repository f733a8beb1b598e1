package invite_test

import (
	"io"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/protocol/invite"
	"pim-ssh/broker/protocol/refusal"
	"pim-ssh/broker/statement"
)

// threeRevisions returns the policy history of a new deployment.
func threeRevisions(t *testing.T) []statement.Proof {
	d := brokertest.New(t, nil)
	for range 2 {
		doc := d.Chain.Current()
		var err error
		if d.Chain, err = d.Chain.Advance(d.SignPolicy(d.Chain.Next(*doc, doc.Expires), "dave")); err != nil {
			t.Fatal(err)
		}
	}
	return d.Chain.Proofs()
}

func oneAtATime(proofs ...statement.Proof) func(uint64) ([]statement.Proof, error) {
	return func(after uint64) ([]statement.Proof, error) {
		return proofs[after:min(int(after)+1, len(proofs))], nil
	}
}

func TestJoiningAcceptsOnlyThePolicyHistoryThatTheJoinCodeNames(t *testing.T) {
	own := threeRevisions(t)
	other := threeRevisions(t)
	l := invite.Line{Kind: invite.Host, Address: "b1:7443", Pin: own[1].Hash()}
	if chain, err := l.History(oneAtATime(own...)); err != nil || chain.Ref().Hash != l.Pin || chain.Deployment() != own[0].Hash() {
		t.Fatalf("got %v, %v", chain.Ref(), err)
	}
	for name, fetch := range map[string]func(uint64) ([]statement.Proof, error){
		"nothing":                   oneAtATime(),
		"another deployment":        oneAtATime(other...),
		"an older history":          oneAtATime(own[0]),
		"the revision alone":        oneAtATime(own[1]),
		"another first revision":    oneAtATime(other[0], own[1]),
		"a first revision too many": oneAtATime(statement.Proof{}, own[0], own[1]),
		"a stranger in between":     oneAtATime(own[0], other[1], own[1]),
		"other signatures": oneAtATime(own[0],
			statement.Proof{Payload: own[1].Payload, Signatures: other[1].Signatures}),
		"no end": func(uint64) ([]statement.Proof, error) { return []statement.Proof{{}}, nil },
	} {
		if _, err := l.History(fetch); refusal.KindOf(err) != refusal.Denied {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestJoinStopsFetchingEndlessPolicyHistoryAtLimits(t *testing.T) {
	l := invite.Line{Kind: invite.Host, Address: "b1:7443"}
	for name, limits := range map[string][2]int{"revisions": {300, 1 << 30}, "bytes": {1 << 16, 150_000}} {
		invite.SetHistoryLimits(t, limits[0], limits[1])
		d := brokertest.New(t, nil)
		var fetched uint64
		_, err := l.History(func(after uint64) ([]statement.Proof, error) {
			fetched = after
			if after == 1000 {
				t.Fatalf("the limit on %s does not hold", name)
			}
			d.AdoptPolicy(d.SignPolicy(d.NextPolicy(nil), "dave"))
			return d.Chain.Packed(after), nil
		})
		if err == nil || fetched < 200 {
			t.Errorf("%s: it stopped after %d revisions: %v", name, fetched, err)
		}
	}
	if _, err := l.History(func(uint64) ([]statement.Proof, error) { return nil, io.EOF }); err != io.EOF {
		t.Errorf("a failed fetch is reported as %v", err)
	}
}
