package server

import (
	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/fsm"
	"pim-ssh/broker/statement"
)

// sameAccount compares the caller's account with one that a host names. A directory's claim may differ from it in case.
func sameAccount(caller fsm.Signer, own, named statement.Account) bool {
	return own == named || (caller.Person.FromDirectory() && own.Folded() == named.Folded())
}

// askByCode answers with the report of what somebody asked for on a host, and only to them: for anybody else a code
// that they guessed, or that was sent to them, does not exist.
func (s *Server) askByCode(a personRead) (any, error) {
	code, err := statement.ParseAskCode(a.request.PathValue("code"))
	if err != nil {
		return nil, broker.Refusef(broker.Invalid, "pim-ssh confirm CODE", "%w", err)
	}
	found, open := a.state.Ask(code, a.now)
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
		return api.AskView{Report: *proof}, nil
	}), nil
}
