package policy

import (
	"bytes"
	"crypto/sha256"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/bounded"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/policyedit"
	"pim-ssh/cmd/pim-ssh/term"
)

func showCommand(env *cli.Env) *cobra.Command {
	var number uint64
	var replace bool
	cmd := &cobra.Command{
		Use:   "show",
		Short: "print the current policy as YAML or as the signed JSON",
		Long: "The output names its revision in a comment. It lacks your own comments and expires, because they\n" +
			"are not signed. Only --replace overwrites a file that has other content.",
		Example: "  # Recreate a policy.yaml that was lost\n" +
			"  pim-ssh policy show --out policy.yaml\n\n" +
			"  # Print an earlier revision exactly as it was signed\n" +
			"  pim-ssh policy show --revision 3 --json",
		Args: cli.NoArgs("pim-ssh policy show"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := env.ConnectOrOffline(cmd.Context())
			if err != nil {
				return err
			}
			return show(c, number, cmd.Flag("out").Value.String(), replace)
		},
	}
	cmd.Flags().Uint64Var(&number, "revision", 0, "show revision `N` (default: the current one)")
	cmd.Flags().BoolVar(&replace, "replace", false, "with --out, replace an existing file, and keep a copy beside it")
	cmd.Flags().VarP(showFormat{&env.Format}, "output", "o", "the output format")
	cmd.Flags().String("out", "", "write to `FILE` instead of standard output")
	return cmd
}

// showFormat implements the -o flag of "policy show". That command's normal output is YAML, so the flag accepts "yaml"
// as another name for "text".
type showFormat struct{ format *cli.Format }

func (f showFormat) Set(name string) error {
	switch name {
	case "yaml", "text":
		*f.format = cli.Text
	case "json":
		*f.format = cli.JSON
	default:
		return errors.New("the formats are yaml and json")
	}
	return nil
}

func (showFormat) String() string { return "" }

func (showFormat) Type() string { return "yaml|json" }

func show(c *cli.Connection, number uint64, out string, replace bool) error {
	if number == 0 {
		number = c.Chain().Ref().Revision
	}
	doc, known := c.Chain().At(number)
	if !known {
		return cli.Missing("pim-ssh policy log", "no such policy revision: %d", number)
	}

	write := func(t *term.Terminal) error {
		if c.JSON() {
			return t.JSON(jsontext.Value(c.Chain().Proof(number).Payload))
		}
		t.Bytes(policyfile.SetOrigin([]byte(policyfile.Write(doc)), c.Chain().Until(number).Ref(), statement.PolicyRef{}))
		return nil
	}

	if !c.JSON() {
		c.Term.Info("revision %d, expires %s", number, c.Time(doc.Expires))
	}
	c.WarnOfWaitingRevision()
	if out == "" || out == "-" {
		return write(c.Term)
	}

	var data bytes.Buffer
	if err := write(term.New(&data, io.Discard, term.Options{})); err != nil {
		return err
	}
	if err := saveExport(c.Env, out, data.Bytes(), replace); err != nil || c.JSON() {
		return err
	}
	c.Term.Value(fmt.Sprint(number))
	return nil
}

// saveExport writes the --out file. It overwrites different content only if replace is set, and then keeps a backup.
func saveExport(env *cli.Env, path string, data []byte, replace bool) error {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return cli.Invalid("leave out --out, and redirect the output with >", "%s is not a regular file", path)
	}
	old, err := bounded.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	if len(old) > 0 && !policyfile.EqualExceptOrigin(old, data) {
		if !replace {
			return broker.Refusef(broker.Conflict, "add --replace, or choose another name with --out",
				"%s already exists with different content, so it was not replaced", path)
		}
		backup := fmt.Sprintf("%s.%.4x.old", path, sha256.Sum256(old))
		if err := cli.WriteFile(backup, old, 0o600); err != nil {
			return err
		}
		env.Term.Info("the previous file is now %s", backup)
	}
	return cli.RewriteFile(path, data)
}

func logCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:     "log",
		Short:   "list all revisions, who signed them and what they changed",
		Example: "  pim-ssh policy log",
		Args:    cli.NoArgs("pim-ssh policy log"),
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
	var entries []policyedit.RevisionJSON
	if a := c.Announced(); a != nil {
		entry := policyedit.NewRevisionJSON(c.Policy(), a.Next, a.Proof)
		entry.From = a.From
		entries = append(entries, entry)
	}
	for number := c.Chain().Ref().Revision; number > 0; number-- {
		before, _ := c.Chain().At(number - 1)
		doc, _ := c.Chain().At(number)
		entries = append(entries, policyedit.NewRevisionJSON(before, doc, c.Chain().Proof(number)))
	}

	if c.JSON() {
		return c.Term.JSONLines(entries)
	}
	for _, entry := range entries {
		title := fmt.Sprintf("revision %d", entry.Revision)
		if entry.From != 0 {
			title += ", announced: takes effect " + c.Time(entry.From)
		}
		c.Term.Card(term.Card{Title: title, Fields: []term.Field{
			{Label: "signed by", Lines: text.Strings(entry.Signers)},
			{Label: "custodians", Lines: text.Strings(entry.Custodians)},
			term.NewField("hash", entry.Hash.String()),
			term.NewField("expires", c.Time(entry.Expires)),
			{Label: "changes", Lines: entry.Changes},
		}})
	}

	if a := c.WaitingRevision(); a != nil {
		c.Term.Info("any steward can stop revision %d before it takes effect: pim-ssh policy stop", a.Revision)
	}
	return nil
}
