package policy

import (
	"fmt"

	"github.com/go-json-experiment/json/jsontext"
	"github.com/spf13/cobra"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/policy/policyfile"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

func showCommand(env *cli.Env) *cobra.Command {
	var number uint64
	var shape string
	cmd := &cobra.Command{
		Use:   "show",
		Short: "print the current policy as YAML or as the signed JSON",
		Args:  cli.NoArgs("pim-ssh policy show"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := env.ConnectOrOffline(cmd.Context())
			if err != nil {
				return err
			}
			return show(c, number, shape)
		},
	}
	cmd.Flags().Uint64Var(&number, "revision", 0, "show revision `N` (default: the current one)")
	cmd.Flags().VarP(cli.OutputFlag{Format: &env.Format, File: &shape}, "output", "o", "the output format: `yaml|json`")
	return cmd
}

func show(c *cli.Connection, number uint64, shape string) error {
	if shape != "" && shape != "yaml" {
		return cli.Usage("pim-ssh policy show -o yaml", "unknown format -o %s: must be yaml or json", shape)
	}
	if number == 0 {
		number = c.Chain().Ref().Revision
	}
	doc, known := c.Chain().At(number)
	if !known {
		return cli.Missing("pim-ssh policy log", "no such policy revision: %d", number)
	}
	if c.JSON() {
		return c.Term.JSON(jsontext.Value(c.Chain().Proofs()[number-1].Payload))
	}
	c.Term.Info("revision %d, expires %s", number, cli.Time(doc.Expires, c.Clock()))
	c.Term.Bytes([]byte(policyfile.Write(doc)))
	return nil
}

// revisionJSON is one line of policy log -o json.
type revisionJSON struct {
	Revision uint64             `json:"revision"`
	Hash     statement.Hash     `json:"hash"`
	Expires  statement.Time     `json:"expires"`
	Signers  []statement.Person `json:"signers"`
	Changes  []string           `json:"changes"`

	Custodians []policy.CustodianName `json:"custodians,omitempty"` // who signed besides, or in place of stewards
	From       statement.Time         `json:"from,omitzero"`        // when this account follows what is announced
}

func logCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "log",
		Short: "list all revisions, who signed them and what they changed",
		Args:  cli.NoArgs("pim-ssh policy log"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := env.ConnectOrOffline(cmd.Context())
			if err != nil {
				return err
			}
			return printLog(c)
		},
	}
}

// printLog prints every revision, the newest first.
func printLog(c *cli.Connection) error {
	var entries []revisionJSON
	if a := c.Announced(); a != nil {
		entry := newRevisionJSON(c.Policy(), a.Next, a.Proof)
		entry.From = a.From
		entries = append(entries, entry)
	}
	for number := c.Chain().Ref().Revision; number > 0; number-- {
		before, _ := c.Chain().At(number - 1)
		doc, _ := c.Chain().At(number)
		entries = append(entries, newRevisionJSON(before, doc, c.Chain().Proofs()[number-1]))
	}
	for _, entry := range entries {
		if c.JSON() {
			if err := c.Term.JSON(entry); err != nil {
				return err
			}
			continue
		}
		title := fmt.Sprintf("revision %d", entry.Revision)
		if entry.From != 0 {
			title += ", announced: takes effect " + cli.Time(entry.From, c.Clock())
		}
		c.Term.Card(term.Card{Title: title, Fields: []term.Field{
			{Label: "signed by", Lines: cli.Strings(entry.Signers)},
			{Label: "custodians", Lines: cli.Strings(entry.Custodians)},
			{Label: "hash", Lines: []string{entry.Hash.String()}},
			{Label: "expires", Lines: []string{cli.Time(entry.Expires, c.Clock())}},
			{Label: "changes", Lines: entry.Changes},
		}})
	}
	return nil
}

// newRevisionJSON describes a revision. The one before it is nil for the first.
func newRevisionJSON(before, doc *policy.Document, proof statement.Proof) revisionJSON {
	stewards := before
	if before == nil {
		stewards = doc
	}
	entry := revisionJSON{Revision: doc.Revision, Hash: proof.Hash(), Expires: doc.Expires,
		Changes: policyfile.Difference(before, doc)}
	signers, _ := statement.OpenPayload(statement.KindPolicy, proof) // verified when the chain was walked
	signed, _ := stewards.Signatures(doc, signers)
	entry.Signers, entry.Custodians = signed.Stewards, signed.Custodians
	return entry
}
