package cli

import (
	"fmt"

	"pim-ssh/broker/client/hoststore"
	"pim-ssh/broker/protocol/hostaddr"
	"pim-ssh/broker/statement"
)

// RemovedHosts returns the hosts that this computer has seen removed. A name may have been given to another machine
// since, so look among the enrolled hosts first.
func (e *Env) RemovedHosts() map[statement.HostName]hoststore.Former {
	dir, err := e.StateDir()
	if err != nil {
		return nil
	}
	store := hoststore.Open(dir, nil)
	defer store.Close()
	all := hoststore.FormerHosts.All(store)
	if store.Err != nil {
		e.Term.Warn("%s", store.Err)
	}
	return all
}

// RemovalText says who removed a host, when and why.
func (e *Env) RemovalText(name statement.HostName, host hoststore.Former) string {
	return fmt.Sprintf("host %s was removed by %s at %s: %q", name, host.By, e.Instant(host.At), host.Why)
}

// CheckNotRemoved helps to explain why a host is not enrolled. If an operator removed the host, it returns an error
// that says who did so, when and why. Do not call it for an enrolled host.
func (c *Connection) CheckNotRemoved(asked string) error {
	name := statement.HostName(hostaddr.Normalize(asked))
	host, removed := c.RemovedHosts()[name]
	if !removed {
		return nil
	}
	hint := "ask an operator to enrol it again"
	if doc, known := c.Chain().At(host.Revision); known && doc.Breakglass != nil {
		hint += "; in an emergency, custodians can run: pim-ssh breakglass open " + string(name)
	}
	return Missing(hint, "%s", c.RemovalText(name, host))
}
