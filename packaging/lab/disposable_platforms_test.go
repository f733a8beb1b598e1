//go:build lab && platforms

package lab

import "testing"

func TestMachineTestScriptPassesOnDebian13SudoRSAndRHELLikeSystems(t *testing.T) {
	t.Parallel()
	for _, system := range []string{"trixie", "sudo-rs"} {
		t.Run(system, func(t *testing.T) {
			parallel(t)
			packages(t)
			newDisposable(t, system, "build/*.deb").wantPass(t, "root")
		})
	}
	t.Run("rhel-layout", func(t *testing.T) {
		parallel(t)
		makeLocked(t, "portable")
		newDisposable(t, "rhel-layout", portableDir+"/*.rpm").wantPass(t, "root")
	})
}
