package enforce

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"pim-ssh/pam/plan"
	"pim-ssh/pam/system"
)

// writeSudoers lets visudo check the new text before sudo reads it, and the whole configuration afterwards.
func (h Host) writeSudoers(ctx context.Context) error {
	scratch, err := os.MkdirTemp("", "pim-ssh-sudoers-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(scratch)
	trial := filepath.Join(scratch, "trial")
	if err := os.WriteFile(trial, []byte(h.Sudoers()), 0o440); err != nil {
		return err
	}
	if err := CheckSudoers(ctx, h.Platform.Sudo, trial); err != nil {
		return fmt.Errorf("visudo refuses the rules that pim-hostd generated: %w", err)
	}
	if err := WriteFile(plan.SudoersDropIn, h.Sudoers(), 0o440); err != nil {
		return err
	}
	if err := CheckSudoers(ctx, h.Platform.Sudo, plan.SudoersFile); err != nil {
		return withHint(err.Error(), "sudoers has an error outside pim-ssh; run: visudo -c")
	}
	return nil
}

// CheckSudoers lets visudo read a file and its includes. The error has the file, the line and the reason. With -f
// visudo does not check modes: sudo reads every file that only root can write.
func CheckSudoers(ctx context.Context, sudo plan.Sudo, file string) error {
	_, err := system.Run(ctx, nil, sudo.Visudo, "-c", "-f", file)
	if err == nil {
		return nil
	}
	lines := slices.Collect(strings.Lines(err.Error()))
	lines = slices.DeleteFunc(lines,
		func(line string) bool { return strings.HasSuffix(strings.TrimSpace(line), ": parsed OK") })
	return errors.New(strings.TrimSpace(strings.Join(lines, "")))
}
