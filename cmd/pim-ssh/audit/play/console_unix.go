//go:build unix

package play

import "os"

// allowSequences has nothing to do: terminals obey escape sequences.
func allowSequences(*os.File) (restore func(), err error) { return func() {}, nil }
