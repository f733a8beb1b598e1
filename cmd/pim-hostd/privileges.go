package main

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/filecheck"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostprivileges"
	"pim-ssh/cmd/internal/program"
	"pim-ssh/pam/enforce"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/privileges"
	"pim-ssh/pam/report"
)

// scanLimit is the timeout of the systemd unit that scans the host for privileges. The scan needs a separate unit,
// because the agent's sandbox hides home directories and /tmp.
const scanLimit = scanTime + 10*time.Second

const scanTime = 2 * time.Minute

// scanProperties limits the CPU, disk and memory use of the unit that scans the host for privileges.
var scanProperties = []string{"--nice=10", "--property=CPUWeight=20", "--property=IOSchedulingClass=idle",
	"--property=MemoryMax=512M", "--property=OOMScoreAdjust=900",
	"--property=NoNewPrivileges=yes"}

// scanInUnit runs `pim-hostd surface` in a unit of its own and reads its output.
func scanInUnit(ctx context.Context) (privileges.Scan, error) {
	var found privileges.Scan
	out, err := runScanInUnit(ctx, "pim-hostd-surface", scanLimit, scanProperties, platform.Programs.Hostd, "surface")
	// If the output is valid JSON, use it even if the unit failed. A scan that gave up on a hung file system prints its
	// result, but may then be unable to exit, because a system call is still blocked.
	if unread := json.Unmarshal(out, &found); unread != nil {
		return privileges.Scan{}, cmp.Or(err, unread)
	}
	return found, nil
}

// ownWritesFile lists the changes that `pim-hostd enforce` made, so that they are not reported as left behind by a
// grant.
const ownWritesFile = agentDirPath + "/own-writes.json"

// printScan is `pim-hostd surface`. It prints a snapshot of the host's privileges, which the agent compares with
// earlier snapshots.
//
// The scan may see changes that `pim-hostd enforce` made, which that command lists in ownWritesFile. To make sure that
// the list is complete, printScan waits for any running enforce command, both before and after the scan.
func printScan(ctx context.Context) error {
	began := time.Now()
	if err := withLock(ctx, func(context.Context) error { return nil }); err != nil {
		return err
	}
	found, err := scan(ctx)
	if err != nil {
		return err
	}

	inTime, cancel := context.WithDeadline(ctx, began.Add(scanTime))
	defer cancel()
	previous := report.LastSnapshot(agentDirPath)
	// Ignore any error in reading the package database, because scan has already put the same error in found.Failed.
	found.Snapshot, _ = thisMachine().WithOrigins(inTime, found.Snapshot, previous)
	found.Began = began
	found.ServiceLines = thisMachine().ServiceLines()

	if err := withLock(ctx, func(context.Context) (err error) {
		found.OwnWrites, err = privileges.ReadOwnWrites(ownWritesFile)
		return err
	}); err != nil {
		found.Snapshot.LeftOut = append(found.Snapshot.LeftOut, hostprivileges.Escape(ownWritesFile+": "+err.Error()))
	}
	found.OwnWrites = append(found.OwnWrites, thisMachine().SetupWrites(found.Snapshot)...)
	if found.Enforcing {
		found.Written = found.Snapshot.AsWritten(policyFiles(ctx))
	}
	return json.MarshalWrite(stdout, found, json.Deterministic(true))
}

// policyFiles returns the expected contents of the files that `pim-hostd enforce` writes, by path. They are used to
// recognise pim-hostd's own changes. On error it returns nil, and those changes are then reported as if a user had made
// them under a grant.
func policyFiles(ctx context.Context) map[string]string {
	config, _ := currentConfig(configFile, lastConfig) // Ignore any error in host.yaml, because the scan function reports it.
	here, err := planHere(config)
	if err != nil {
		return nil
	}
	files, _ := enforce.Host{Plan: here.plan}.Files(ctx)
	return files
}

// standingHere is `pim-hostd standing`. It lists who is privileged on this machine without a grant.
func standingHere(ctx context.Context) error {
	found, err := scan(ctx)
	if err != nil {
		return err
	}
	for _, item := range found.Standing {
		fmt.Fprintln(stdout, hostprivileges.Readable(item.String()))
	}
	if unscanned := append(found.Failed, found.Snapshot.LeftOut...); len(unscanned) > 0 {
		return errors.New("the list is incomplete; not scanned:\n  " + strings.Join(unscanned, "\n  "))
	}
	return nil
}

// printInventory is `pim-hostd standing -o json`.
func printInventory(ctx context.Context) error {
	found, err := scan(ctx)
	if err != nil {
		return err
	}

	host, err := thisMachine().Inventory(ctx)
	host.Unknown = append(found.Failed, found.Snapshot.LeftOut...)
	if err != nil {
		host.Unknown = append(host.Unknown, err.Error())
	}
	for _, item := range found.Standing {
		// Clear the times, so that the output changes only when the host does.
		item.Since = time.Time{}
		item.Used = time.Time{}
		host.Standing = append(host.Standing, item)
	}

	_, enrolled, err := enrolmentHere()
	if err != nil {
		return err
	}
	host.Host = cmp.Or(string(enrolled.Name), host.Host)
	return printJSON(host)
}

// printJSON prints a result as one line. It allows invalid UTF-8, which file names and commands' output can contain.
func printJSON(result any) error {
	return json.MarshalEncode(jsontext.NewEncoder(stdout, jsontext.AllowInvalidUTF8(true)), result, json.Deterministic(true))
}

func thisMachine() privileges.Machine {
	m := privileges.Machine{Root: "/", Now: time.Now, Limits: privileges.DefaultLimits(), Platform: platform}
	m.Limits.Time = scanTime
	m.Hostname, _ = os.Hostname() // os.Hostname cannot fail on Linux
	return m
}

func configurationOf(exempt []configfiles.Exempt, accept []string) privileges.Configuration {
	d := privileges.Configuration{Enforcing: enforce.Enforcing(), BreakGlass: []string{string(policy.BreakglassAccount)},
		Accept: accept,
		EqualsRoot: func(group string) bool {
			// polkit allows the members of empower everything, and those of microk8s can start privileged pods. The
			// policy's list cannot have them, because a signed policy with a role that gives them would become invalid.
			return policy.RootEquivalent(policy.UnixGroup(group)) != "" || group == "empower" || group == "microk8s"
		}}
	for _, e := range exempt {
		d.Exempt = append(d.Exempt, string(e.Account))
	}
	return d
}

func scan(ctx context.Context) (privileges.Scan, error) {
	config, why := currentConfig(configFile, lastConfig)
	m := thisMachine()
	d := configurationOf(config.Exempt, config.Accept)
	chain, host, err := enrolmentHere()
	if err != nil {
		return privileges.Scan{}, err
	}
	m.GrantOnly = text.Strings(configfiles.For(platform, chain.Current(), host.Name, host.Labels).GrantOnly)

	p, err := m.TakeSnapshot(ctx)
	if err != nil {
		return privileges.Scan{}, err
	}

	items, err := m.StandingPrivileges(ctx, d, p)
	found := privileges.Scan{Enforcing: d.Enforcing, Snapshot: p, Standing: items}
	for _, err := range []error{err, why} {
		if err != nil {
			found.Failed = append(found.Failed, hostprivileges.Escape(err.Error()))
		}
	}
	return found, nil
}

// enrolmentHere returns the stored policy and this host's enrolment, or zero values if the machine was never enrolled.
func enrolmentHere() (policy.Chain, broker.Host, error) {
	if filecheck.IsMissing(filepath.Join(agentDirPath, "enrolment.json")) {
		return policy.Chain{}, broker.Host{}, nil
	}
	agentDir, err := openAgentDir(program.NewLog())
	if err != nil {
		return policy.Chain{}, broker.Host{}, err
	}
	return agentDir.Policy()
}
