package statement

import (
	"errors"
	"fmt"
)

// ClusterChange says what a cluster statement changes.
type ClusterChange string

// The changes that an operator can make to the cluster.
const (
	AddBroker       ClusterChange = "add"    // adds a broker, identified by its name and disk ID
	RemoveBroker    ClusterChange = "remove" // removes a broker; its disk can never come back
	SetRulesVersion ClusterChange = "rules"  // sets the rules version that all brokers apply
)

// Cluster is an operator's statement that adds or removes a broker, or changes the version of the rules.
type Cluster struct {
	Head   `json:",embed"`
	Action ClusterChange `json:"action"`
	Broker BrokerName    `json:"broker,omitzero"` // required for AddBroker and RemoveBroker
	// Disk is the disk ID of the broker to add or remove. It may be omitted only to remove the disk that one of the
	// cluster's original brokers started with.
	Disk     Disk   `json:"disk,omitzero"`
	Watching bool   `json:"watching,omitzero"` // for AddBroker: the broker replicates but does not vote
	Rules    int    `json:"rules,omitzero"`    // for SetRulesVersion: the new version, at least 2
	Reason   string `json:"reason,omitzero"`
}

func (Cluster) kind() Kind { return KindCluster }

func (c Cluster) check() error {
	if err := firstError(c.Head.check(KindCluster, byPerson), checkReason(c.Reason, false)); err != nil {
		return err
	}

	switch c.Action {
	case AddBroker:
		return firstError(checkParses("broker", c.Broker, ParseBrokerName), checkParses("disk", c.Disk, ParseDisk),
			c.checkNoRules())
	case RemoveBroker:
		if c.Watching {
			return errors.New("watching: allowed only when adding a broker")
		}
		if c.Disk != "" {
			return firstError(checkParses("broker", c.Broker, ParseBrokerName), checkParses("disk", c.Disk, ParseDisk),
				c.checkNoRules())
		}
		return firstError(checkParses("broker", c.Broker, ParseBrokerName), c.checkNoRules())
	case SetRulesVersion:
		if c.Broker != "" || c.Disk != "" || c.Watching {
			return errors.New("rules: the version is raised for all brokers, so no broker may be named")
		}
		if c.Rules < 2 || c.Rules > maxRules {
			return fmt.Errorf("rules %d: must be between 2 and %d", c.Rules, maxRules)
		}
		return nil
	default:
		return fmt.Errorf("action %.20q: expected add, remove or rules", c.Action)
	}
}

// maxRules is a sanity limit, far above any real rules version.
const maxRules = 1 << 20

func (c Cluster) checkNoRules() error {
	if c.Rules != 0 {
		return fmt.Errorf("rules: not allowed with %s", c.Action)
	}
	return nil
}

// Disk identifies the disk that stores a broker's audit log. It is 32 random lower-case hex digits, chosen when the
// storage is created.
type Disk string

// ParseDisk reads the id of a broker's disk.
func ParseDisk(s string) (Disk, error) {
	if len(s) != 32 || !only(s, hexDigits) {
		return "", fmt.Errorf("disk %.40q: expected 32 lower-case hex digits, as printed by pim-brokerd join", s)
	}
	return Disk(s), nil
}

// UnmarshalText validates the ID with ParseDisk.
func (d *Disk) UnmarshalText(b []byte) error { return parseInto(d, b, ParseDisk) }
