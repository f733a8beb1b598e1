//go:build !linux && !darwin

package ssh

// readProcess knows no command lines here. So plain ssh may be in BatchMode, and asks the person nothing.
func readProcess(int) (argv []string, parent int) { return nil, 0 }
