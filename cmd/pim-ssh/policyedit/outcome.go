package policyedit

import (
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// Outcome says what has become of a proposed revision. The commands that propose or approve one print it with --json.
type Outcome struct {
	Revision   uint64         `json:"revision"`
	Hash       statement.Hash `json:"hash"`
	State      string         `json:"state"` // waiting, announced, in-force or declined
	Signatures int            `json:"signatures"`
	Needed     int            `json:"needed"`

	Custodians       int `json:"custodians,omitzero"`
	CustodiansNeeded int `json:"custodians_needed,omitzero"`

	From statement.Time `json:"from,omitzero"` // when the revision takes effect, if it is fully signed but has to wait for a delay

	File string `json:"file,omitzero"` // the policy.yaml that Edit keeps up to date
}

// InForce reports whether the revision has taken effect.
func (o Outcome) InForce() bool { return o.State == "in-force" }

// Print prints the outcome as the command's result: the revision's hash, or everything with --json.
func (o Outcome) Print(env *cli.Env) error {
	if env.JSON() {
		return env.Term.JSON(o)
	}
	env.Term.Value(o.Hash)
	return nil
}

// NewOutcome returns the Outcome of a revision that has the given signatures.
func NewOutcome(number uint64, hash statement.Hash, state string, have policy.Signatures) Outcome {
	return Outcome{Revision: number, Hash: hash, State: state, Signatures: len(have.Stewards), Needed: have.Threshold,
		Custodians: len(have.Custodians), CustodiansNeeded: have.Needed}
}

// outcomeOf returns the state of a revision that the brokers have received.
func outcomeOf(c *cli.Connection, r Revision) (Outcome, error) {
	have, err := r.signatures()
	outcome := NewOutcome(r.doc.Revision, r.proof.Hash(), "waiting", have)
	if announced := c.Announced(); announced != nil && announced.Proof.Hash() == r.proof.Hash() {
		outcome.State = "announced"
		outcome.From = announced.From
	} else if c.Chain().Until(r.doc.Revision).Ref() == r.Ref() {
		outcome.State = "in-force"
	}
	return outcome, err
}

// PrintProposed prints what has become of a revision that was just sent to the brokers, and what must happen next.
func PrintProposed(c *cli.Connection, r Revision) error {
	outcome, err := outcomeOf(c, r)
	if err != nil {
		return err
	}
	if err := outcome.Print(c.Env); err != nil || c.JSON() {
		return err
	}
	return explainState(c, r, outcome.State)
}

// explainState says when a revision takes effect, and who must still sign it.
func explainState(c *cli.Connection, r Revision, state string) error {
	have, err := r.signatures()
	if err != nil {
		return err
	}

	switch state {
	case "in-force":
		// Print this line only for scripts, which may look for it. On a terminal it would be a duplicate, because
		// package client also reports each new revision.
		if c.Term.Columns() == 0 {
			c.Term.Info("revision %d is now in effect", r.doc.Revision)
		}
	case "announced":
		explainAnnounced(c)
	default:
		c.Term.Info("revision %d is waiting in the stewards' inbox: %d of %d stewards have signed", r.doc.Revision, len(have.Stewards), have.Threshold)
		if missing := have.Threshold - len(have.Stewards); missing > 0 {
			c.Term.Info("%s: pim-ssh policy approve", cli.SomeOf(missing, lists.Without(r.signedBy().Stewards.People, have.Stewards...)))
		}
		if missing := have.Needed - len(have.Custodians); missing > 0 {
			c.Term.Info("it changes breakglass, so %s must also sign. On a steward's computer, they run: pim-ssh "+
				"policy approve --custodian NAME --key FILE", text.Count(missing, "more custodian"))
			c.Term.Info("to let them sign elsewhere, export a file with: pim-ssh policy chain --proposed --out chain.partial")
		}
	}
	return nil
}

// RevisionJSON is one line of policy log -o json.
type RevisionJSON struct {
	Revision uint64             `json:"revision"`
	Hash     statement.Hash     `json:"hash"`
	Expires  statement.Time     `json:"expires"`
	Signers  []statement.Person `json:"signers"`
	Changes  []string           `json:"changes"`

	Custodians []policy.CustodianName `json:"custodians,omitempty"` // custodians who signed with or instead of stewards
	From       statement.Time         `json:"from,omitzero"`        // when a delayed revision takes effect on this computer
}

// NewRevisionJSON describes a revision. before is the previous revision, or nil for the first.
func NewRevisionJSON(before, doc *policy.Document, proof statement.Proof) RevisionJSON {
	stewards := before
	if before == nil {
		stewards = doc
	}
	entry := RevisionJSON{Revision: doc.Revision, Hash: proof.Hash(), Expires: doc.Expires,
		Changes: policyfile.Difference(before, doc)}
	signers, _ := statement.OpenPayload(statement.KindPolicy, proof) // cannot fail: the revision has already been verified
	signed, _ := stewards.Signatures(doc, signers)
	entry.Signers = signed.Stewards
	entry.Custodians = signed.Custodians
	return entry
}
