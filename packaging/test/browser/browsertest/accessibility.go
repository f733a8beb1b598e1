//go:build browser

package browsertest

import (
	_ "embed"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"

	"github.com/chromedp/chromedp"
)

//go:embed accessibility.js
var findViolations string

var axeSource = sync.OnceValues(func() (string, error) {
	goMod, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		return "", fmt.Errorf("finding the repository with go env GOMOD: %w", err)
	}
	top := filepath.Dir(string(goMod))
	source, err := os.ReadFile(filepath.Join(top, ".cache/axe.min.js"))
	if err != nil {
		return "", fmt.Errorf("%w; to fetch axe-core, run %s", err, filepath.Join(top, ".ci/axe-core"))
	}
	return string(source), nil
})

// AccessibilityViolations returns the serious and critical violations of WCAG 2.2 A and AA that axe-core finds in the
// page, at the tab's current width and colour scheme. Each reads "rule: selector (HTML): cause". Hidden content, such
// as that of a closed <details>, is not checked. In a long table or list, rows that repeat earlier markup are skipped.
func (tab *Tab) AccessibilityViolations() []string {
	tab.t.Helper()
	source, err := axeSource()
	if err != nil {
		tab.t.Fatal(err)
	}
	// Load axe-core through the debugger, which bypasses the Content Security Policy. The page can then be tested with
	// that policy enabled.
	if !Eval[bool](tab, "!!window.axe?.run") {
		run(tab, "loading axe-core", chromedp.Evaluate[bool](source+"\n;true"))
	}
	return run(tab, "running axe-core", chromedp.Evaluate[[]string](findViolations, chromedp.EvalAwaitPromise))
}
