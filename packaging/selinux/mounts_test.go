package selinux

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var (
	installedUnit = regexp.MustCompile(`(?m)^\d+ +packaging/(\S+) +/usr/lib/systemd/`)
	mountSetting  = regexp.MustCompile(`(?m)^(\w+Paths|TemporaryFileSystem|(?:State|Runtime|Cache|Logs|Configuration)Directory)=(.*)`)
)

// A mount that SELinux denies fails the unit with 226/NAMESPACE. A leading "-" only excuses a path that does not exist.
func TestSystemdUnitsMountOnlyWhereFedoraSELinuxPolicyAllows(t *testing.T) {
	allowed := map[string]bool{}
	for line := range strings.Lines(read(t, "testdata/mounton.txt")) {
		if fields := strings.Fields(line); len(fields) > 0 && fields[0] != "#" {
			allowed[fields[0]] = fields[2] != "never"
		}
	}
	common, _ := filepath.Glob("../stage/*.install")
	own, _ := filepath.Glob("../rpm/*.install")
	checked := 0
	for _, list := range append(common, own...) {
		for _, unit := range installedUnit.FindAllStringSubmatch(read(t, list), -1) {
			for _, path := range mountPoints(read(t, "../"+unit[1])) {
				checked++
				if may, known := allowed[path]; !known {
					t.Errorf("%s: look %s up in Fedora's policy, and add it to testdata/mounton.txt", unit[1], path)
				} else if !may {
					t.Errorf("%s: systemd may not mount over %s", unit[1], path)
				}
			}
		}
	}
	if checked == 0 {
		t.Error("found no unit that mounts anything")
	}
}

// mountPoints returns the paths over which systemd mounts something for this unit file's sandbox settings.
func mountPoints(unit string) (paths []string) {
	for _, setting := range mountSetting.FindAllStringSubmatch(unit, -1) {
		for path := range strings.FieldsSeq(setting[2]) {
			if setting[1] == "StateDirectory" {
				path = "/var/lib/" + path
			}
			paths = append(paths, strings.TrimLeft(path, "-+"))
		}
	}
	return paths
}

// On RHEL, only the mode of /etc/shadow keeps the broker out.
func TestBrokerUnitHasNoCapabilityToBypassFilePermissions(t *testing.T) {
	sets := regexp.MustCompile(`(?m)^CapabilityBoundingSet=.*`).FindAllString(read(t, "../systemd/pim-brokerd.service"), -1)
	if len(sets) != 1 || sets[0] != "CapabilityBoundingSet=CAP_NET_BIND_SERVICE" {
		t.Errorf("got %q", sets)
	}
}
