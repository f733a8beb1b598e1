package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/doctor/health"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/module/wire"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/system/units"
	"pim-ssh/pam/uplink/link"
)

const (
	answerTimeout = 2 * time.Second
	// maxSilence is how long brokers may be silent before that is a finding. It is many heartbeat intervals.
	maxSilence statement.Seconds = 60
)

// atBoot returns what `systemctl is-enabled` prints for a unit.
func atBoot(ctx context.Context, unit string) string {
	properties, err := units.Properties(ctx, unit)
	if err != nil {
		return "not known: " + oneLine(err.Error())
	}
	state, _ := properties["UnitFileState"].(string)
	return cmp.Or(state, "not installed")
}

// unmaskCommands maps each masked state that atBoot returns to the command that undoes it.
var unmaskCommands = map[string]string{"masked": "systemctl unmask ", "masked-runtime": "systemctl unmask --runtime "}

// checkConnections checks that the agent, pim-uplink and the brokers can be reached.
//
// It drops its own finding that pim-uplink is down in two cases. One is that the agent has already reported that. The
// other is that the agent itself is down, which explains it, because the agent's systemd unit starts pim-uplink's
// socket.
func checkConnections(ctx context.Context, p HostState) []Finding {
	found := checkAgent(ctx, p)
	explained := slices.ContainsFunc(found, func(f Finding) bool {
		return f.ID == finding.AgentSilent || f.ID == finding.UplinkDown
	})
	return append(found, slices.DeleteFunc(checkBrokers(ctx, p), func(f Finding) bool {
		return explained && f.ID == finding.UplinkDown
	})...)
}

// checkAgent asks the agent for its state, over the socket that sudo and sshd use, and checks that it starts at boot.
func checkAgent(ctx context.Context, p HostState) []Finding {
	var found []Finding
	const enable = "systemctl enable --now pim-hostd.socket pim-hostd.service"
	for _, unit := range []string{"pim-hostd.socket", "pim-hostd.service"} {
		if state := atBoot(ctx, unit); state != "enabled" {
			found = append(found, finding.New(finding.AgentNotEnabled, unit, unit+" does not start at boot: it is "+state,
				enable))
		}
	}
	for _, unit := range []string{"pim-uplink.socket", "pim-uplink.service"} {
		if unmask, masked := unmaskCommands[atBoot(ctx, unit)]; masked {
			found = append(found, finding.New(finding.AgentNotEnabled, unit,
				unit+" is masked, so the agent cannot reach any broker", unmask+unit+"; systemctl restart pim-hostd"))
		}
	}

	status, err := askAgent(p.PAMSocket)
	if err != nil {
		fix := enable
		if errors.Is(err, os.ErrDeadlineExceeded) { // the agent is running but stuck, so starting it would not help
			fix = "systemctl restart pim-hostd"
		}
		return append(found, finding.New(finding.AgentSilent, p.PAMSocket,
			"the agent does not answer, so every login and sudo run that requires a grant is refused: "+oneLine(err.Error()), fix+
				"; for the cause: journalctl -u pim-hostd"))
	}
	if status.Removed {
		return append(found, finding.New(finding.HostRemoved, "agent", oneLine(status.Why), storage.RemovedHint))
	}

	now := statement.TimeOf(p.Now())
	if !status.Granting {
		next := "journalctl -u pim-hostd -p err"
		if status.Forked {
			next = storage.ForkHint
		}
		found = append(found, finding.New(finding.GrantingStopped, "agent", oneLine(status.Why), next))
	}
	if p.Unread == nil && status.Revision < p.Chain.Ref().Revision {
		// An agent that is ahead is fine: it got a new revision after doctor read the state directory.
		found = append(found, finding.New(finding.AgentBehind, "agent",
			fmt.Sprintf("the agent uses policy revision %d, but its state directory has revision %d", status.Revision,
				p.Chain.Ref().Revision), "systemctl reload pim-hostd"))
	}
	if status.CopyAt != "" {
		found = append(found, finding.New(finding.MachineCopied, status.CopyAt,
			"a clone of this machine is running at "+status.CopyAt+", with this host's keys",
			storage.CloneHint))
	}

	found = append(found, health.CheckSkew(status.Skew)...)
	if now.Sub(status.Heard) > maxSilence {
		found = append(found, finding.New(finding.BrokersUnheard, "agent", lastContact(now, status.Heard),
			"for the cause: journalctl -u pim-hostd | grep 'not connected'"))
	}
	return withAgentFindings(p, found)
}

func lastContact(now, heard statement.Time) string {
	if heard == 0 {
		return "no broker has answered the agent yet"
	}
	return fmt.Sprintf("a broker last answered the agent %d s ago, so this host is not receiving revocations", now.Sub(heard))
}

func askAgent(socket string) (health.Status, error) {
	conn, err := net.DialTimeout("unix", socket, answerTimeout)
	if err != nil {
		return health.Status{}, err
	}
	defer conn.Close()

	if err := conn.SetDeadline(time.Now().Add(answerTimeout)); err != nil {
		return health.Status{}, err
	}
	if err := wire.WriteQuestion(conn, &wire.Status{}); err != nil {
		return health.Status{}, err
	}

	answer, err := wire.ReadAnswer(conn)
	if err != nil {
		return health.Status{}, err
	}
	return health.ParseStatus(answer.Text)
}

// checkBrokers connects to each broker as the agent does: through the uplink, and accepting only the broker's own key.
func checkBrokers(ctx context.Context, p HostState) []Finding {
	if p.Unread != nil {
		return nil
	}

	all := p.Chain.Current().Brokers
	names := lists.SortedKeys(all)
	errs := make([]error, len(names))
	var checks sync.WaitGroup
	for i, name := range names {
		checks.Go(func() { errs[i] = checkBroker(ctx, p, name, all[name]) })
	}
	checks.Wait()

	var found []Finding
	for i, name := range names {
		err := errs[i]
		address := all[name].Address
		switch {
		case errors.Is(err, link.ErrDown):
			return []Finding{finding.New(finding.UplinkDown, "agent",
				err.Error()+"; this host is not receiving grants or revocations", link.DownHint)}
		case err != nil:
			found = append(found, finding.New(finding.BrokerUnreachable, string(name),
				fmt.Sprintf("broker %s at %s: %v", name, address, err),
				cmp.Or(link.RouteHint(err),
					"on this host: nc -vz "+strings.ReplaceAll(address, ":", " ")+"; on the broker: systemctl status pim-brokerd")))
		}
	}
	return found
}

func checkBroker(ctx context.Context, p HostState, name statement.BrokerName, b policy.Broker) error {
	client, err := p.Uplink.Open(ctx, link.Route{Brokers: map[statement.BrokerName]policy.Broker{name: b}, Address: p.Broker}, nil)
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, 2*answerTimeout)
	defer cancel()
	return client.Health(ctx)
}
