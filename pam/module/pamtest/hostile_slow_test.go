//go:build root && slow

package pamtest

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/pam/module/wire"
)

func TestModuleRunsCleanlyUnderSanitizers(t *testing.T) {
	s := newSandbox(t)
	module, err := Build(t.TempDir(), Module(), Sanitized)
	must(t, err)
	asan, err := exec.Command("gcc", "-print-file-name=libasan.so").Output()
	must(t, err)
	for sentence, c := range map[string]struct {
		do   script
		want string
	}{
		"allowed": {answering(wire.Answer{Allow: true, Text: strings.Repeat("ü", 300)}), "success"},
		"refused": {denying, denied},
		"garbage": {sending([]byte(strings.Repeat("\xff", 4096))), denied},
		"the longest answer": {sending(frame("PIM1\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\xef\x03" +
			strings.Repeat("\xe6", 1007))), denied},
	} {
		t.Run(sentence, func(t *testing.T) {
			st := newStack(s, t, module, []string{})
			listen(t, st.socket, c.do)
			conv := sudoByAlice(st)
			conv.Calls = "AOC"
			conv.Preload = strings.TrimSpace(string(asan))
			conv.Auth = strings.Repeat("t", 9000)
			conv.Env = []string{"ASAN_OPTIONS=detect_leaks=0"} // Go's own heap is not ASan's to judge
			got := st.runConversation(conv)
			// After a refused open libpam repeats open's verdict for close, whatever the module says.
			if diff := cmp.Diff(results("account", c.want, "open", c.want, "close", c.want), got.Results); diff != "" {
				t.Errorf("verdicts (-want +got):\n%s", diff)
			}
			if got.stderr != "" || got.code != 0 {
				t.Errorf("exit %d, stderr:\n%s", got.code, got.stderr)
			}
		})
	}
}
