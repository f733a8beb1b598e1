package enforce

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/system/units"
)

// VerifyBreakglass checks what writeBreakglass and setCustodianLines wrote, and that custodians can run sudo.
func (h Host) VerifyBreakglass(ctx context.Context) []finding.Finding {
	if h.Breakglass == nil {
		return h.verifyAccount()
	}
	return slices.Concat(h.verifyAccount(), h.verifyCustodianKeys(), h.verifyBreakglassFiles(), h.verifyCustodianStacks(),
		h.verifySessionUnit(ctx), h.verifyCustodiansSudo(ctx))
}

func (h Host) verifyCustodianKeys() []finding.Finding {
	text, err := os.ReadFile(configfiles.CustodianKeysFile)
	switch {
	case err != nil:
		return []finding.Finding{finding.New(finding.BreakglassKeys, configfiles.CustodianKeysFile,
			"cannot read the custodians' keys: "+err.Error(), RunEnforce)}
	case string(text) != h.CustodianKeys():
		return []finding.Finding{finding.New(finding.BreakglassKeys, configfiles.CustodianKeysFile,
			configfiles.CustodianKeysFile+" does not match the custodians' keys in the policy", RunEnforce)}
	}
	return nil
}

// verifyBreakglassFiles checks the program that break-glass logins need, and the directories for their logs and recordings.
func (h Host) verifyBreakglassFiles() []finding.Finding {
	var found []finding.Finding
	enter := h.Platform.EnterProgram()

	packages := h.Platform.Packages
	if info, err := os.Stat(enter); err != nil || info.Mode()&0o100 == 0 {
		found = append(found, finding.New(finding.BreakglassProgram, enter,
			enter+" is missing or cannot be run, so break-glass login does not work", packages.Reinstall(packages.Host)))
	}
	for _, dir := range []string{configfiles.BreakglassDir, configfiles.RecordingsDir} {
		if info, err := os.Stat(dir); err != nil || !info.IsDir() {
			found = append(found, finding.New(finding.BreakglassSessions, dir,
				dir+" is missing, so break-glass and console sessions cannot be logged there", RunEnforce))
		}
	}
	return found
}

// verifySessionUnit checks the break-glass unit as systemd has loaded it, because a drop-in could remove its time
// limit.
func (h Host) verifySessionUnit(ctx context.Context) []finding.Finding {
	found := func(why string) []finding.Finding {
		return []finding.Finding{finding.New(finding.BreakglassUnit, configfiles.BreakglassUnitFile,
			"break-glass sessions would have no time limit: "+why, RunEnforce)}
	}

	text, err := os.ReadFile(configfiles.BreakglassUnitFile)
	if err != nil {
		return found(err.Error())
	}
	if string(text) != h.BreakglassUnit() {
		return found(configfiles.BreakglassUnitFile + " was changed")
	}

	unit, err := h.loadedSessionUnit(ctx)
	if err != nil {
		return found(err.Error())
	}

	overruled := func(why, next string) []finding.Finding {
		return []finding.Finding{finding.NewAbout(finding.AboutOthersFiles, finding.BreakglassUnit,
			configfiles.BreakglassUnitFile, "systemd has not loaded "+configfiles.BreakglassUnitFile+" as pim-hostd wrote it: "+why, next)}
	}
	dropIns, _ := unit["DropInPaths"].([]string)
	if lines := overrulingLines(h.BreakglassUnit(), dropIns); len(lines) > 0 {
		return overruled(strings.Join(lines, "; "), "remove those lines, or override a drop-in that applies to all "+
			"services with an empty file of the same name in "+configfiles.BreakglassUnitFile+".d; then: systemctl daemon-reload")
	}
	if unit["FragmentPath"] != configfiles.BreakglassUnitFile || unit["NeedDaemonReload"] != false {
		return overruled(fmt.Sprintf("unit file %v, reload needed: %v", unit["FragmentPath"], unit["NeedDaemonReload"]),
			"remove any other unit file of that name; then: systemctl daemon-reload")
	}
	return nil
}

// loadedSessionUnit returns the properties of the break-glass unit. In a dry run systemd cannot see the unit, so the
// properties are derived from the files.
func (h Host) loadedSessionUnit(ctx context.Context) (map[string]any, error) {
	if !h.trial {
		return units.Properties(ctx, "pim-breakglass@0-0.service")
	}
	return map[string]any{"FragmentPath": configfiles.BreakglassUnitFile, "NeedDaemonReload": false,
		"DropInPaths": sessionDropIns(units.Dirs(h.Platform))}, nil
}
