package main

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"text/tabwriter"
)

// report prints a summary table and two kinds of problem, and fails if there is any problem. The first kind is a mutant
// that no test caught and that survivors/ does not explain. The second is an entry in survivors/ that matches no
// surviving mutant.
func report(out io.Writer, targets []*target) error {
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "package\tmutants\tkilled\texplained\tleft")
	allLeft := 0
	stale := 0

	for _, t := range targets {
		killed := 0
		explained := 0
		left := 0
		unused := maps.Clone(t.reasons)
		for _, m := range t.mutants {
			switch {
			// The whole package was selected but this mutant was not, so its file is not trusted code. Leave any
			// survivors/ entry for it in the unused map, which reports the entry as stale.
			case !m.selected && t.whole:
				continue
			case !m.selected:
			case m.result.Killer != "":
				killed++
				continue
			case t.reasons[m.name]:
				explained++
			case m.result.Reached:
				left++
				fmt.Fprintf(out, "%s: survived: %s\n", m.position, m.name)
			default:
				left++
				fmt.Fprintf(out, "%s: not reached: %s\n", m.position, m.name)
			}
			delete(unused, m.name)
		}

		for _, name := range slices.Sorted(maps.Keys(unused)) {
			fmt.Fprintf(out, "%s: no such survivor: %s\n", t.reasonsFile(), name)
		}
		fmt.Fprintf(table, "%s\t%d\t%d\t%d\t%d\n", t.dir, killed+explained+left, killed, explained, left)
		allLeft = allLeft + left
		stale = stale + len(unused)
	}

	if err := table.Flush(); err != nil {
		return err
	}
	if allLeft+stale > 0 {
		return fmt.Errorf("survivors without a reason: %d; reasons without a survivor: %d; add a test, or edit %s",
			allLeft, stale, reasonsDir)
	}
	return nil
}
