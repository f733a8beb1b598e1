package units

import (
	"context"
	"fmt"
	"os"
	"time"

	sd "github.com/coreos/go-systemd/v22/dbus"

	"pim-ssh/broker/lib/filecheck"
	"pim-ssh/pam/enforce/configfiles"
)

// systemdTimeout limits each query to systemd.
const systemdTimeout = 10 * time.Second

// querySystemd asks over systemd's own D-Bus socket, which is faster than running systemctl each time.
func querySystemd[T any](ctx context.Context, ask func(context.Context, *sd.Conn) (T, error)) (answer T, err error) {
	ctx, cancel := context.WithTimeout(ctx, systemdTimeout)
	defer cancel()
	c, err := sd.NewSystemdConnectionContext(ctx)
	if err != nil {
		return answer, fmt.Errorf("cannot connect to systemd: %w", err)
	}
	defer c.Close()
	return ask(ctx, c)
}

// Properties returns the properties that every type of unit has.
func Properties(ctx context.Context, name string) (map[string]any, error) {
	return querySystemd(ctx, func(ctx context.Context, c *sd.Conn) (map[string]any, error) {
		return c.GetUnitPropertiesContext(ctx, name)
	})
}

// ServiceProperties returns the properties that only services have.
func ServiceProperties(ctx context.Context, name string) (map[string]any, error) {
	return querySystemd(ctx, func(ctx context.Context, c *sd.Conn) (map[string]any, error) {
		return c.GetUnitTypePropertiesContext(ctx, name, "Service")
	})
}

// CommandLines returns the command lines of a service as words.
func CommandLines(ctx context.Context, name string) ([][]string, error) {
	return querySystemd(ctx, func(ctx context.Context, c *sd.Conn) ([][]string, error) {
		p, err := c.GetUnitTypePropertyContext(ctx, name, "Service", "ExecStart")
		if err != nil {
			return nil, err
		}
		var found [][]string
		lines, _ := p.Value.Value().([][]any) // each entry has the path, the arguments and the last run's result
		for _, line := range lines {
			if words, is := line[1].([]string); is && len(words) > 0 {
				found = append(found, words)
			}
		}
		return found, nil
	})
}

// SystemdRuns reports whether systemd is PID 1. It returns false in most containers, and while an image is being built.
func SystemdRuns() bool {
	return filecheck.Exists("/run/systemd/system")
}

// Dirs returns the directories of units and their drop-ins.
func Dirs(platform configfiles.Platform) []string {
	return []string{"/etc/systemd/system", "/run/systemd/system", "/run/systemd/transient", "/run/systemd/control",
		"/run/systemd/generator", "/run/systemd/generator.early", "/run/systemd/generator.late",
		platform.UnitDirs.Local, platform.UnitDirs.Packaged}
}

// IsMasked checks the links that systemctl mask makes, with and without --runtime.
func IsMasked(unit string) bool {
	return IsMaskedPersistently(unit) || isMask("/run/systemd/system/"+unit)
}

// IsMaskedPersistently reports whether a unit has a mask that outlasts a reboot.
func IsMaskedPersistently(unit string) bool { return isMask("/etc/systemd/system/" + unit) }

func isMask(path string) bool {
	target, _ := os.Readlink(path)
	return target == os.DevNull
}
