package sudorequest

import (
	"context"
	"errors"
	"strconv"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/agent"
	"pim-ssh/pam/module/wire"
	"pim-ssh/pam/system"
)

// answerTake gives pim-record the approved command of its session, and reports that the command starts.
func (s *Server) answerTake(p *system.Peer) (_ wire.Answer, input string) {
	session, command, isNew, err := s.c.Agent.TakeCommand(p)
	if err != nil {
		refusal := wire.Answer{Text: agent.RefusalText(err, "")}
		if errors.Is(err, agent.ErrCommandTaken) {
			refusal.Seconds = 1
		}
		return refusal, ""
	}
	if isNew {
		s.c.Report(statement.Report{What: statement.CommandRan, Grant: string(session.AllowedBy().Grant()), Session: session.Name(),
			Service: session.Service, Account: session.Account, At: s.c.Clock.Now(), Command: command.Text})
	}

	answer := wire.Answer{Allow: true, Text: command.Text}
	if session.Record != policy.RecordNone {
		answer.Record = string(policy.RecordOn)
	}
	if session.Record == policy.RecordRequired {
		answer.Seconds = 1
	}
	return answer, command.Input
}

func (s *Server) answerExited(ctx context.Context, q *wire.Exited, p *system.Peer) wire.Answer {
	status, err := strconv.Atoi(q.Status)
	if err != nil || status < statement.NotStarted || status > 255 {
		return wire.Answer{}
	}
	notice, err := s.c.Agent.NoteExit(ctx, p, status)
	return wire.Answer{Allow: err == nil, Text: notice}
}
