package cli

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/keys"
)

// SignFlags are the flags of every command that signs a policy revision, apart from --key, which is global.
type SignFlags struct {
	Yes, AllowUnreadable bool
	BlockReason          string // why the users whom the revision drops are blocked; may be empty
}

// Add adds --yes and --allow-unreadable to a command.
func (f *SignFlags) Add(cmd *cobra.Command) {
	cmd.Flags().BoolVarP(&f.Yes, "yes", "y", false, "sign without asking for confirmation")
	cmd.Flags().BoolVar(&f.AllowUnreadable, "allow-unreadable", false,
		"sign even if some hosts or brokers may be too old to read the revision")
}

// EditFlags are the flags of every command that edits policy.yaml and signs the result.
type EditFlags struct {
	SignFlags
	Path string // the policy file to edit, from the --policy flag

	CustodianKeys []string // Key files of current custodians. They sign too if the change requires custodians' signatures.

	// FileIsOptional is for urgent changes, such as removing a user. It lets the change proceed without updating
	// policy.yaml if that file does not match the current policy. It has no effect if the user named a file with
	// --policy.
	FileIsOptional bool
}

// PolicyUsage is the help text of --policy.
const PolicyUsage = "the policy `FILE` to edit (default: ./policy.yaml, or else the one that pim-ssh init wrote)"

// Add adds --policy and the SignFlags to a command.
func (f *EditFlags) Add(cmd *cobra.Command) {
	f.SignFlags.Add(cmd)
	cmd.Flags().StringVar(&f.Path, "policy", "", PolicyUsage)
}

// TakeOwnKey is for commands whose --key flag normally names other people's keys. If one of the names is the user's own
// key, TakeOwnKey makes that the signing key. It returns the remaining names.
//
// This is unambiguous, because the policy never lets the user's key belong to someone else too.
func (c *Connection) TakeOwnKey(ctx context.Context, names []string) (others []string) {
	own := c.Policy().People[c.Person()].Keys
	for _, name := range names {
		fingerprint := name
		if file, err := keys.OpenFile(ctx, c.Term, name); err == nil {
			fingerprint = file.Key.Fingerprint()
		}
		if slices.ContainsFunc(own, func(key statement.Key) bool { return key.Fingerprint() == fingerprint }) {
			c.SigningKey = name
		} else {
			others = append(others, name)
		}
	}
	return others
}
