package lyingbrokers

import (
	"pim-ssh/broker/brokertest/generate"
	"pim-ssh/broker/brokertest/model"
	"pim-ssh/broker/policy"
)

func (r *request) isCommand() bool { return r.plan.Request.IsCommand() }

// requestCommand requests a grant for one command, in a role that would give sudo to a shell.
var requestCommand = requestAction("user: requests one command", func(s *simulation, _ *request) *generate.Plan {
	p := s.plan(sharedRole, generate.Actor{}, s.now())
	if p != nil {
		p.LimitToCommand("deploy")
	}
	return p
})

var requestShell = requestAction("user: requests a shell too", func(s *simulation, other *request) *generate.Plan {
	if other == nil {
		return nil
	}
	return s.plan(sharedRole, s.sameHolder(other), s.now())
})

// requestTwinRole requests a shell, or a command once the role allows nothing else.
var requestTwinRole = requestOf("user: requests a role without sudo", twinRole)

var requireCommands = revision("allow only commands", editRole(func(_ *simulation, role *policy.Role) {
	role.CommandsOnly = true
}))

// launcher identifies one run of pim-record. The pid alone is not enough, because the simulation reuses processes.
type launcher struct {
	*session
	pid int
}

// tryCommands asks for the approved command from each running login under r, as pim-record would. It asks either from
// the login's first process or from a new one, like a further command on a shared connection.
func (s *simulation) tryCommands(r *request) {
	s.findSessions()
	for _, login := range s.sessions {
		if login.use.Sudo || login.grants[0] != r || (!r.isCommand() && s.chance(90)) {
			continue
		}
		if s.chance(30) {
			s.tryCommand(r, login, login.process)
			continue
		}
		p := s.env.takeProcess("")
		check(login.cgroup.Add(p.pid))
		s.tryCommand(r, login, p)
		s.env.release(p)
	}
}

func (s *simulation) tryCommand(r *request, login *session, p *process) {
	_, given, isNew, err := s.agent.TakeCommand(p.peer(0))
	thisLauncher := launcher{login, p.pid}
	g, why := s.expect.grant(r)
	switch first := r.held.launcher; {
	case err != nil && first != nil:
		s.count("command: not started again")
	case err != nil:
	case why != model.OK:
		s.fail("the host starts the command of %s, but the model says: %s", r.name, why)
	case g.Command == "" || given.Text != g.Command:
		s.fail("the host gives the command %q under %s, which was approved for %q", given.Text, r.name, g.Command)
	case given.Input != g.Input:
		s.fail("the host gives the input %q under %s, which was approved for %q", given.Input, r.name, g.Input)
	case first != nil && (isNew || *first != thisLauncher):
		s.fail("the host starts the command of %s a second time", r.name)
	default:
		r.held.launcher = &thisLauncher
		s.count("command: started")
	}
}
