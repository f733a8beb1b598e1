package breakglass

import (
	"context"
	"path/filepath"

	"github.com/spf13/cobra"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/breakglasskit"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hostview"
)

func kitCommand(env *cli.Env) *cobra.Command {
	var dir string
	var check bool
	cmd := &cobra.Command{
		Use:   "kit [HOST...]",
		Short: "create the custodians' emergency kit, with printable instructions",
		Long: "Writes a folder to copy to each custodian's USB stick. It contains the hosts' addresses and keys\n" +
			"for standard ssh, and printable instructions (page.txt and page.html). Apart from their keys, it is\n" +
			"all that custodians need: it works without DNS or pim-ssh. It contains no secrets.\n\n" +
			"If you name no HOST, the kit covers all hosts except those in pools. It also reaches hosts that are\n" +
			"added later, for which ssh asks for the fingerprint. Create a new kit when custodians change, or\n" +
			"when a host that it lists changes or is removed. --check reports whether a kit is stale, and\n" +
			"pim-ssh host list warns you when the last kit created on this computer is stale.",
		Example: "  pim-ssh breakglass kit --out /media/usb/break-glass\n\n" +
			"  # Check whether that kit is still up to date\n" +
			"  pim-ssh breakglass kit --check --dir /media/usb/break-glass",
		ValidArgsFunction: cli.Complete(env, savedHosts),
		RunE: func(cmd *cobra.Command, args []string) error {
			// Saved copies can be as old as the kit, so they cannot show that it is up to date.
			if _, err := refreshHosts(cmd.Context(), env); err != nil && check {
				return err
			}
			k, err := breakglasskit.New(cmd.Context(), env, args)
			if err != nil {
				return err
			}
			if check {
				return breakglasskit.CheckFolder(env, k, dir, len(args) == 0)
			}

			if len(args) > 0 {
				k.WarnOfLeftOut(env, dir)
			}
			files := k.Files()
			for _, name := range lists.SortedKeys(files) {
				if err := cli.WriteFile(filepath.Join(dir, name), []byte(files[name]), 0o644); err != nil {
					return err
				}
				if !env.JSON() {
					env.Term.Result("%s", filepath.Join(dir, name))
				}
			}
			if files["hosts.txt"] == "" {
				breakglasskit.RemoveOldSheet(env, dir)
			}
			if len(args) == 0 {
				if err := breakglasskit.SaveLast(env, files); err != nil {
					return err
				}
			}

			if env.JSON() {
				return env.Term.JSON(kitJSON{dir, lists.SortedKeys(files), k.HostNames()})
			}
			env.Term.Info("print page.html or page.txt, and copy the folder to a USB stick for each custodian. Once " +
				"a host is in enforce mode, test it with: pim-ssh breakglass drill HOST")
			return nil
		},
	}

	cmd.Flags().StringVar(&dir, "dir", "break-glass", "the kit's `DIRECTORY`, to write or to check")
	cmd.Flags().StringVar(&dir, "out", dir, "write the kit to `DIRECTORY`; the same as --dir")
	cmd.Flags().BoolVar(&check, "check", false, "only check the kit in the directory, and exit with status 1 if it is stale")
	return cmd
}

// kitJSON is what `breakglass kit -o json` prints.
type kitJSON struct {
	Dir   string               `json:"dir"`
	Files []string             `json:"files"`
	Hosts []statement.HostName `json:"hosts"`
}

// refreshHosts updates the saved policy and hosts, which breakglasskit.New reads, from the brokers. It returns the hosts with
// their status. If that fails it warns, because most callers continue with the saved copies.
func refreshHosts(ctx context.Context, env *cli.Env) ([]hostview.Host, error) {
	c, err := env.Connect(ctx)
	var seen []hostview.Host
	if err == nil {
		seen, err = hostview.List(ctx, c)
	}
	if err != nil && ctx.Err() == nil {
		env.Term.Warn("cannot update the saved policy and host list: %s", err)
	}
	return seen, err
}
