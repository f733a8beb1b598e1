package server

import (
	"context"
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/broker/rules/fsm"
)

// checkAccountWorks refuses a command before approvers see it, if its host says that the account can run none. Other
// findings may pass by themselves before the command is approved.
func (s *Server) checkAccountWorks(ctx context.Context, q *neededChecks, command fsm.Command) error {
	if q.commandHost.Name == "" {
		return nil
	}
	gathering, cancel := context.WithTimeout(ctx, loginGatherTimeout)
	defer cancel()
	heard := s.gather(gathering, q.doc, []*fsm.EnrolledHost{&q.commandHost}, true)
	view, _ := heard.view(&q.commandHost)
	i := slices.IndexFunc(view.State.Findings, func(f hoststate.Finding) bool {
		// "some grants cannot be used" depends on where the user connects from.
		isCertain := f.ID == "commands_refused" || (f.ID == "account_unusable" && !strings.HasPrefix(f.What, "some "))
		return isCertain && f.Where == string(q.hook.Command.Account)
	})
	if i < 0 || view.Silent {
		return nil
	}

	isAllowed := false // nobody else may learn of the host's findings
	if err := s.cluster.ReadLinearizable(ctx, func(state *fsm.State) { isAllowed = s.wouldPass(state, command) }); err != nil || !isAllowed {
		return err
	}
	f := view.State.Findings[i]
	return broker.Refusef(broker.Denied, "ask an operator to run on that host: "+f.Next, "%s cannot run this command: %s", view.Host, f.What)
}
