package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/term"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostaddr"
	"pim-ssh/broker/protocol/invite"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/doctor"
	"pim-ssh/pam/storage"
)

// confirmRisk warns of mistakes that could lock everyone out. If mustConfirm is set, it asks on a terminal, and a script
// fails because of risk. A doubt never stops a script, because correct setups raise it too.
func confirmRisk(risk, doubt error, mustConfirm bool) error {
	if risk == nil && doubt == nil {
		return nil
	}
	fmt.Fprintln(os.Stderr, "warning:", errors.Join(risk, doubt))
	isScript := !term.IsTerminal(syscall.Stdin) || !term.IsTerminal(syscall.Stdout)
	if !mustConfirm || (isScript && risk == nil) {
		return nil
	}
	if isScript {
		return broker.Refusef(broker.Denied, "fix that and repeat this command, or add --yes to enforce anyway",
			"this could lock everyone out; access to this machine has not changed")
	}
	fmt.Fprint(os.Stderr, "this could lock everyone out; enforce anyway? [y/N] ")
	var answer string
	fmt.Scanln(&answer) // no answer means no
	if strings.HasPrefix(strings.ToLower(answer), "y") {
		return nil
	}
	return broker.Refusef(broker.Denied, "fix that, then repeat this command", "cancelled; access to this machine has not changed")
}

// confirmEnrolment checks whether enforcing could lock everyone out, because no role applies to this host or its
// enrolled addresses may be wrong. If so, confirmRisk warns the admin and may require confirmation.
func confirmEnrolment(ctx context.Context, agentDir *storage.AgentDir, mustConfirm bool) error {
	chain, host, err := agentDir.Policy()
	if err != nil {
		return err
	}
	held, err := agentDir.LoadEnrolment()
	if err != nil {
		return err
	}
	risk := invite.CheckRoles(chain.Current(), host.Name, host.Labels)
	if held.TokenBody.Pool != "" { // nobody watches a pool's machine start, and it must not stay open
		return confirmRisk(nil, risk, mustConfirm)
	}
	return confirmRisk(risk, checkOwnAddress(ctx, chain.Current(), host.Name, held.TokenBody.Addresses), mustConfirm)
}

// checkOwnAddress returns an error unless one of a host's addresses is known to be this machine's.
func checkOwnAddress(ctx context.Context, doc *policy.Document, name statement.HostName, addresses []string) error {
	hostname, _ := os.Hostname() // on an error, only the IP addresses are compared
	shortName, _, _ := strings.Cut(strings.ToLower(hostname), ".")
	addresses = doc.AddressesOf(name, addresses)
	for _, address := range addresses {
		host, _ := hostaddr.Split(address)
		ip, _ := netip.ParseAddr(host)
		if strings.HasPrefix(host+".", shortName+".") || slices.Contains(doctor.OwnAddresses(), ip) {
			return nil
		}
		// Behind NAT, the machine cannot find its public address on any interface. But if the deployment's only broker
		// runs on this machine, then that broker's address must lead here.
		for _, b := range doc.Brokers {
			if strings.HasPrefix(b.Address, host+":") && len(doc.Brokers) == 1 && runsBroker(ctx) {
				return nil
			}
		}
	}
	return fmt.Errorf("this machine is called %s, and cannot confirm that %s leads to it, as is usual behind NAT\n"+
		"  if the name or address is wrong, run pim-ssh host remove %s --why typo, then add and join the host again",
		hostname, strings.Join(addresses, " or "), name)
}

func runsBroker(ctx context.Context) bool {
	return systemctl(ctx, "is-active", "pim-brokerd.service") == nil
}
