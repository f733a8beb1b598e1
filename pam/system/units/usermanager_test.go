package units

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// Only units with processes count as services, and not those that any login starts.
func TestRunningServices(t *testing.T) {
	manager := t.TempDir()
	for dir, populated := range map[string]string{"app.slice/shop.service": "1", "app.slice/shop.service/inner": "1",
		"app.slice/idle.service": "0", "app.slice/dbus.socket": "1", "session.slice/pipewire.service": "1",
		"init.scope": "1", "user.slice/podman.scope": "1"} {
		dir = filepath.Join(manager, dir)
		if err := errors.Join(os.MkdirAll(dir, 0o755),
			os.WriteFile(dir+"/cgroup.events", []byte("populated "+populated+"\n"), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	m := Manager{services: runningServices(manager)}
	if !m.InUse() || m.String() != "runs shop.service, podman.scope" {
		t.Error(m)
	}
}
