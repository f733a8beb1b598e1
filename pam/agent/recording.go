package agent

import (
	"errors"

	"pim-ssh/broker/text"
	"pim-ssh/pam/system"
)

// Recorder takes the recordings of sessions. It can keep a session from starting, and never lets one start. No method
// waits.
type Recorder interface {
	// CanRecord returns why a recording that began now would be lost.
	CanRecord() error
	// Missed is told of a session that runs already when a policy revision turns recording on.
	Missed(system.Session)
}

// SessionOf returns the session in which a process runs. One of sudo may still be pending.
func (a *Agent) SessionOf(p *system.Peer) (system.Session, error) {
	in, name, err := system.GrantOfProcess(p.PID)
	if err = errors.Join(err, p.CheckAlive()); err != nil {
		return system.Session{}, err
	}
	if s, known := a.sessions.byName(name); known && in != "" {
		return s, nil
	}
	return system.Session{}, errors.New("the process is in no session of a grant")
}

// Sessions returns the sessions in which processes may live, by number.
func (a *Agent) Sessions() []system.Session { return a.sessions.list() }

// EndSession has the loop end a session that cannot be recorded, and does not wait. Its terminals are told why.
func (a *Agent) EndSession(n uint64, why string) {
	a.sessions.askEnd(n, "it cannot be recorded: "+text.Printable(why))
	a.wake.Set()
}
