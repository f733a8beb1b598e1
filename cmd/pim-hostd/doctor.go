package main

import (
	"context"
	"encoding/json/v2"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"sync"
	"time"

	"pim-ssh/cmd/internal/program"
	"pim-ssh/pam/doctor"
	"pim-ssh/pam/doctor/health"
	"pim-ssh/pam/enforce"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/system/sshd"
)

// version and commit are set by the Makefile.
var version, commit = "dev", ""

// errFindings makes the exit code 1 without another message.
var errFindings = errors.New("findings")

// doctorOptions are the options of `pim-hostd doctor`.
type doctorOptions struct {
	json        bool
	enforcement bool // --holes: run only doctor.CheckEnforcement
	rest        bool // --rest: run all checks except doctor.CheckEnforcement
	logins      bool // --logins: with --holes, also check that logins with a grant would work
	noLogins    bool // --no-logins: skip the check that logins would work
	noPackage   bool // --no-package: skip verifying the package's files
	trial       bool // --trial: check only whether enforce would succeed
	inputs      bool // --inputs: only print a hash of everything that the checks read; used by the agent
}

// declare adds the flags that set the options.
func (e *doctorOptions) declare(flags *flag.FlagSet) {
	formatFlags(flags, &e.json)
	flags.BoolVar(&e.enforcement, "holes", false, "check only for ways to bypass grants")
	flags.BoolVar(&e.logins, "logins", false, "with --holes: also check that logins with a grant would work")
	flags.BoolVar(&e.rest, "rest", false, "check everything except ways to bypass grants")
	flags.BoolVar(&e.noLogins, "no-logins", false, "with --rest: skip the check of logins")
	flags.BoolVar(&e.noPackage, "no-package", false, "with --rest: skip comparing installed files with the package")
	flags.BoolVar(&e.trial, "trial", false, "in observe mode, check only whether enforce would succeed")
	flags.BoolVar(&e.inputs, "inputs", false, "")
}

// validate refuses the combinations of flags that make no sense.
func (e doctorOptions) validate() error {
	switch {
	case e.enforcement && e.rest, e.trial && (e.enforcement || e.rest):
		return program.Usagef("use only one of --holes, --rest and --trial")
	case e.logins && !e.enforcement:
		return program.Usagef("--logins requires --holes")
	case (e.noLogins || e.noPackage) && !e.rest:
		return program.Usagef("--no-logins and --no-package require --rest")
	}
	return nil
}

// runDoctor checks the host and prints the findings.
func runDoctor(ctx context.Context, e doctorOptions) error {
	if err := e.validate(); err != nil {
		return err
	}
	if e.inputs {
		return printInputs(ctx)
	}

	p := hostState()
	p.Servers = sync.OnceValue(func() sshd.Found { return sshd.Find(ctx, platform) })
	if e.enforcement && p.Settings == nil {
		if err := saveConfig(configFile, lastConfig); err != nil {
			fmt.Fprintln(os.Stderr, "pim-hostd: cannot save the fallback copy of host.yaml:", err)
		}
	}

	r, err := e.check(ctx, p)
	if err != nil {
		return err
	}

	if e.json {
		err = printJSON(r)
	} else {
		err = printReport(stdout, r)
	}
	if err == nil && slices.ContainsFunc(r.Findings, failsDoctor) {
		return errFindings
	}
	return err
}

func failsDoctor(f doctor.Finding) bool { return !f.Accepted && f.Kind != finding.Warning }

// check runs the selected checks. Only doctor.CheckEnforcement and the trial run of `pim-hostd enforce` hold the lock
// that keeps other pim-hostd commands from changing /etc.
func (e doctorOptions) check(ctx context.Context, p doctor.HostState) (doctor.Report, error) {
	if e.rest {
		p.SkipLogins = e.noLogins
		p.SkipPackage = e.noPackage
		return doctor.CheckHealth(ctx, p), nil
	}

	var r doctor.Report
	err := withLock(ctx, func(ctx context.Context) error {
		r = doctor.CheckEnforcement(ctx, p)
		if !e.enforcement && p.Unread == nil && !enforce.Enforcing() {
			r.Findings = append(r.Findings, tryEnforce(ctx, doctorTrialFlag).Refusals...)
		}
		return nil
	})

	if err == nil && e.logins {
		r.Findings = slices.Concat(r.Findings, doctor.CheckLogins(ctx, p), doctor.CheckCommands(ctx, p))
	}
	if err == nil && !e.enforcement && !e.trial {
		if id, err := machineID(); err == nil && storage.IsOfOtherMachine(agentDirPath, id) {
			r.Findings = append(r.Findings, finding.New(finding.MachineCopied, "/etc/machine-id",
				"the agent cannot start, because this host was enrolled with a different machine-id", storage.ReplaceHint))
		}
		r.Findings = append(r.Findings, doctor.CheckHealth(ctx, p).Findings...)
		r.Findings = append(r.Findings, cloudAgentFindings(ctx, p.Accept)...)
	}
	return r, err
}

// cloudAgentFindings warns about each daemon through which a remote service gives root. The agent's periodic checks
// leave these out, because a finding would mark the host as not ready.
func cloudAgentFindings(ctx context.Context, accept []string) (found []finding.Finding) {
	for _, agent := range thisMachine().CloudAgents(ctx) {
		found = append(found, agent.Finding(accept))
	}
	return found
}

// hostState returns the state of this machine, enrolled or not.
func hostState() doctor.HostState {
	config, why := currentConfig(configFile, lastConfig)
	p := doctor.HostState{Platform: platform, Exempt: config.Exempt, ExemptKeys: config.ExemptKeys,
		Accept: config.Accept, Settings: why,
		Broker: config.Broker, Uplink: config.uplink(),
		BreakglassFiles: breakglassFiles, AgentDir: agentDirPath, RunDir: runDir, PAMSocket: pamSocket,
		Tools:   tools,
		Version: version, Now: time.Now, Account: accountPhase, TryStack: tryStack,
		Addresses: storage.ReadAddresses(agentDirPath, program.NewLog())}
	if config.Pool != nil {
		p.Pool = poolState(*config.Pool)
	}
	p.Chain, p.Host, p.Unread = storage.ReadPolicy(agentDirPath, program.NewLog())
	return p
}

// doctorLimit is the timeout of one `pim-hostd doctor` run. It allows for first waiting until a running `pim-hostd
// enforce` has finished.
const doctorLimit = enforceLimit + time.Minute

// doctorInUnit returns a function that runs `pim-hostd doctor` in a separate systemd unit, with a timeout. The checks
// cannot run inside the agent, whose sandbox hides some of what sshd sees.
func doctorInUnit(unit string, args ...string) func(context.Context) ([]finding.Finding, error) {
	return func(ctx context.Context) ([]finding.Finding, error) {
		program := append([]string{platform.Programs.Hostd, "doctor", "-o", "json"}, args...)
		out, err := runScanInUnit(ctx, unit, doctorLimit, urgent, program...)
		var exit *exec.ExitError
		if err != nil && !(errors.As(err, &exit) && exit.ExitCode() == 1 && len(out) > 0) {
			return nil, err
		}
		return findingsIn(out)
	}
}

// findingsIn decodes only the findings from the JSON of a doctor.Report. Decoding the whole report could fail, because
// its host name is invalid whenever doctor cannot read the policy.
func findingsIn(out []byte) ([]finding.Finding, error) {
	var report struct {
		Findings []finding.Finding `json:"findings"`
	}
	if err := json.Unmarshal(out, &report); err != nil {
		return nil, fmt.Errorf("cannot parse the output of pim-hostd doctor, %.200q: %w", out, err)
	}
	return report.Findings, nil
}

// checks returns the health checks that the agent runs, for example to notice that the host has stopped enforcing
// grants.
func checks(boot func() time.Duration) health.Checks {
	changes := doctor.ChangeDetector{Platform: platform}
	return health.Checks{
		Fingerprint: changes.Fingerprint,
		Inputs:      inputsInUnit,
		Access:      doctorInUnit("pim-hostd-holes", "--holes", "--logins"),
		Rest:        (&restCheck{boot: boot, startedAt: boot()}).run,
		// This check can use the same systemd unit name as the Access field above, because the two checks never run at
		// the same time.
		Trial: doctorInUnit("pim-hostd-holes", "--trial"),
	}
}
