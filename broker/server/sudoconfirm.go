package server

import (
	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// sameAccount reports whether the caller's Unix account is the one that a host reported. It ignores case for SSO users
// whom the policy does not list, because their token may say Alice where the host says alice.
func sameAccount(caller fsm.Signer, own, named statement.Account) bool {
	return own == named || (caller.Person.FromDirectory() && own.Folded() == named.Folded())
}

// sudoRequestByCode answers GET /v1/asks/{code} with the host's report of a `pim-ssh sudo` command that awaits confirmation.
// Only the user who ran the command may see it. Anyone else is told that the code does not exist, even if they guessed
// it or it was sent to them.
func (s *Server) sudoRequestByCode(a personRead) (any, error) {
	code, err := statement.ParseAskCode(a.request.PathValue("code"))
	if err != nil {
		return nil, broker.Refusef(broker.Invalid, "pim-ssh confirm CODE", "%w", err)
	}
	found, open := a.state.SudoRequest(code, a.now)
	caller, _ := a.doc.Entry(a.person)
	if _, enrolled := a.state.Host(found.Host); !open || !enrolled || !sameAccount(a.signer, caller.Account, found.Account) {
		return nil, broker.Refusef(broker.Missing, "run it on the host again: pim-ssh sudo COMMAND",
			"unknown or expired code %s: a code is valid for ten minutes, and only for the user who ran pim-ssh sudo",
			code.Display())
	}

	return afterUnlock(func() (any, error) {
		proof, err := s.report(found.Index)
		if err != nil {
			return nil, err
		}
		return api.SudoRequestView{Report: *proof}, nil
	}), nil
}
