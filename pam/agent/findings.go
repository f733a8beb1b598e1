package agent

import (
	"cmp"
	"encoding/json/v2"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/finding"
)

// findingsFile stores the host's findings across restarts. A restarted agent uses the stored findings until it has
// checked the host again.
const findingsFile = "holes.json"

// SetFindings stores the result of the latest check of this host. Findings can only block access, never allow it.
func (a *Agent) SetFindings(findings []finding.Finding) {
	now := ledger.NewFindings(findings)
	before := a.ledger.SetFindings(now)
	if slices.Equal(before.All, findings) {
		return
	}

	was := before.Parts()
	is := now.Parts()
	if !slices.Equal(was, is) {
		a.log.Error("the kinds of access that are blocked on this host have changed; see pim-hostd doctor",
			"withheld", cmp.Or(strings.Join(is, ", "), "nothing"))
	}
	if before.Past != nil && now.Past == nil {
		a.log.Warn("no bypass of grants remains, except those accepted in host.yaml")
	}

	if err := a.writeFindings(findings); err != nil {
		a.log.Error("cannot save findings", "error", err)
	}
}

func (a *Agent) writeFindings(findings []finding.Finding) error {
	path := filepath.Join(a.config.RunDir, findingsFile)
	if len(findings) == 0 {
		return atomicfile.RemoveNoSync(path)
	}
	data, err := json.Marshal(findings)
	if err != nil {
		return err
	}
	return a.config.RunSpace.UseSpare(func() error { return atomicfile.WriteNoSync(path, data) })
}

// loadFindings reads the findings that were saved before a restart. A damaged file is only logged, because the host is
// checked again within seconds.
func (a *Agent) loadFindings() []finding.Finding {
	data, err := os.ReadFile(filepath.Join(a.config.RunDir, findingsFile))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}

	var findings []finding.Finding
	if err == nil {
		err = statement.DecodeStrict(data, &findings)
	}
	if err != nil {
		a.log.Error("cannot read the saved findings", "error", err)
		return nil
	}

	for i, h := range findings {
		// Version 0.1.0 saved findings without a Kind, and every finding blocked all access. Keep blocking until the
		// host has been checked again.
		if h.Kind == "" {
			findings[i].Withholds = finding.Parts(finding.Logins + " " + finding.SudoRules + " " + finding.Groups)
		}
	}
	return findings
}
