package cli

import (
	"fmt"

	"pim-ssh/broker/client/formerhosts"
	"pim-ssh/broker/client/hostaddr"
	"pim-ssh/broker/statement"
)

// RemovedHosts returns the hosts that this computer has seen removed. A name may have been given to another machine
// since, so look among the enrolled hosts first.
func (e *Env) RemovedHosts() formerhosts.Hosts {
	dir, err := e.StateDir()
	if err != nil {
		return nil
	}
	all, err := formerhosts.Read(dir)
	if err != nil {
		e.Term.Warn("%s", err)
	}
	return all
}

// RemovalText says who removed a host, when and why.
func (e *Env) RemovalText(name statement.HostName, host formerhosts.Host) string {
	return fmt.Sprintf("host %s was removed by %s at %s: %q", name, host.By, e.Instant(host.At), host.Why)
}

// CheckNotRemoved explains a host that is not enrolled, if an operator removed it.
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
