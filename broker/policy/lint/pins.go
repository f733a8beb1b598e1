package lint

import (
	"maps"
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// UnpinnedKeys returns the keys that were an operator's, are none in the next revision, and have no pins since; sorted.
func UnpinnedKeys(chain policy.Chain, next *policy.Document) []statement.Key {
	keys := map[statement.Key]bool{}
	for revision := range chain.Ref().Revision {
		doc, _ := chain.At(revision + 1)
		for key := range doc.Pins {
			delete(keys, key)
		}
		for _, operator := range doc.Operators {
			for _, key := range doc.People[operator].Keys {
				keys[key] = true
			}
		}
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(keys)), next.OperatorKey)
}
