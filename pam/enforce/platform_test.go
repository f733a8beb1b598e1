//go:build root

package enforce

import (
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"pim-ssh/pam/hosttest/ostest"
)

// changeRoot makes an empty directory the root directory until the test case ends.
func changeRoot(o *ostest.OS) {
	old, err := os.Open("/")
	o.Must(err, os.Mkdir("/opt/root", 0o755))
	o.Must(unix.Chroot("/opt/root"))
	o.Cleanup(func() { o.Must(old.Chdir(), unix.Chroot("."), old.Close()) })
}

func TestPlatformIsDetectedFromTheInstalledTools(t *testing.T) {
	ostest.Run(t, ostest.Cases{
		"the tools decide the platform": func(o *ostest.OS) {
			changeRoot(o)
			for _, c := range []struct{ installed, want string }{{"/etc/redhat-release", "pam-auth-update"},
				{"/usr/bin/rpm", "authselect"}, {"/usr/sbin/pam-auth-update", "pam-auth-update"}} {
				o.Write(c.installed, "")
				if DetectPlatform().PAM.Tool != c.want {
					o.Errorf("with %s: %s", c.installed, DetectPlatform().PAM.Tool)
				}
			}
		},
		"the module is not enabled where libpam would not find it": func(o *ostest.OS) {
			h := dbHost(o)
			changeRoot(o)
			o.Write("/usr/bin/sh", "")
			o.Write("/usr/lib/pam_pim.so", "")
			o.Link("/bin", "usr/bin")
			o.Write("/lib/pam_unix.so", "")
			o.WantError(h.addModuleLines(o.Context(), false), "/lib is not a link")
		},
	})
}
