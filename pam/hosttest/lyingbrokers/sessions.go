package lyingbrokers

import (
	"context"
	"encoding/json/v2"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest/model"
	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/sudoers"
	"pim-ssh/pam/system"
)

// session is a login or a sudo run that is still running.
type session struct {
	*process
	use    model.Use
	grants []*request // the session may run as long as any of these allows it
	login  *session   // for a sudo run, the SSH login that it was started from and ends with
	isLate bool       // this sudo run was paused between reading its rules and asking PAM

	// The systemd unit and the cgroup that the session's process is in, as of the last call to findSessions.
	unit   *unit
	cgroup system.Cgroup
}

// exit simulates the exit of a session's process, and forgets the session.
func (m *machine) exit(pid int) {
	i := slices.IndexFunc(m.sessions, func(s *session) bool { return s.pid == pid })
	m.env.release(m.sessions[i].process)
	m.sessions = slices.Delete(m.sessions, i, i+1)
}

// findSessions looks up the unit of each session, and forgets the sessions that the agent has killed.
func (m *machine) findSessions() {
	m.sessions = slices.DeleteFunc(m.sessions, func(s *session) bool {
		stem, name, _ := system.GrantOfProcess(s.pid) // an exiting process may be in no cgroup
		cgroup, _ := m.systemd.Cgroup(stem)
		s.unit = m.systemd.units[stem]
		s.cgroup = cgroup.Child(name)
		if s.unit != nil && s.isInCgroup() {
			return false
		}
		if !s.reap() {
			panic(fmt.Sprintf("a session runs outside the unit of any grant: %+v", s.use))
		}
		return true
	})
}

func (s *session) isInCgroup() bool {
	pids, _ := os.ReadFile(filepath.Join(s.cgroup.Dirs[0], "cgroup.procs")) // the agent may have removed the cgroup
	return slices.Contains(strings.Fields(string(pids)), strconv.Itoa(s.pid))
}

// WriteRules replaces sudoers.Tools.WriteRules, which runs two programs per file. It writes the same rules as JSON.
func WriteRules(_ sudoers.Tools, _ context.Context, dir string, g broker.Grant) error {
	return atomicfile.WriteNoSync(filepath.Join(dir, g.Stem.SudoersFile()), must(json.Marshal(sudoers.RulesOf(g))))
}

// sudoRule is a rule that sudo would read.
type sudoRule struct {
	path     string
	use      model.Use
	notAfter statement.Time
}

func (m *machine) rulesPath(stem broker.Stem) string {
	return filepath.Join(m.runDir(), "sudoers.d", stem.SudoersFile())
}

func (m *machine) sudoRules(stem broker.Stem) (found []sudoRule) {
	data, err := os.ReadFile(m.rulesPath(stem))
	if err != nil {
		return nil
	}
	var rules []sudoers.Rule
	check(json.Unmarshal(data, &rules))
	for _, r := range rules {
		found = append(found, sudoRule{m.rulesPath(stem),
			model.Use{Sudo: true, Account: string(r.Account), As: string(r.As), Command: string(r.Command)},
			statement.TimeOf(must(time.Parse("20060102150405Z", r.NotAfter)))})
	}
	return found
}
