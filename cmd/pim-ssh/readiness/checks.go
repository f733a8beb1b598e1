package readiness

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/breakglasskit"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/userview"
)

// checks lists the checks in order of importance. The commands that they suggest also work when run in this order.
var checks = []struct {
	id, title string
	run       func(context.Context, *cli.Connection) Result
}{
	{"expiry", "Policy", checkExpiry},
	{"recovery", "Recovery", checkRecovery},
	{"brokers", "Brokers", checkBrokers},
	{"custodians", "Custodians", checkCustodians},
	{"mfa", "MFA", checkMFA},
	{"stewards", "Stewards", checkStewards},
	{"kit", "Break-glass kit", checkKit},
	{"drill", "Drill", checkDrill},
	{"backups", "Backups", checkBackups},
	{"notifications", "Notifications", checkNotifications},
	{"rules", "Rules", checkRules},
	{"policy-version", "Policy version", checkPolicyVersion},
	{"key-types", "Key types", checkKeyTypes},
	{"sso", "SSO", checkSSO},
	{"threshold", "Review of changes", checkThreshold},
	{"admin-roles", "Admin roles", checkAdminRoles},
	{"delay", "Delay", checkDelay},
}

// RunChecks runs every check.
func RunChecks(ctx context.Context, c *cli.Connection) (results []Result) {
	for _, check := range checks {
		r := check.run(ctx, c)
		r.Check = check.id
		r.Title = check.title
		r.Essential = r.Essential || isEssential(c.Policy(), r)
		results = append(results, r)
	}
	return results
}

func isEssential(doc *policy.Document, r Result) bool {
	switch r.Check {
	case "expiry", "recovery", "backups", "notifications", "rules", "policy-version":
		return true
	case "brokers":
		return len(doc.Brokers) > 1
	case "custodians", "kit":
		return r.State == isMissing && doc.Breakglass != nil && doc.Breakglass.Needed > 1
	case "mfa":
		return doc.Stewards.SecondFactor != policy.NoFactor && doc.OperatorSecondFactor != policy.NoFactor
	case "sso":
		return doc.HasSSO()
	}
	return false
}

const (
	enoughBrokers = 3
	renewalNotice = 14 * statement.Day
)

func checkExpiry(_ context.Context, c *cli.Connection) Result {
	switch doc := c.Policy(); {
	case doc.Expires <= c.Clock():
		return missing("it expired at %s, so no grant, or session under one, can start", c.Instant(doc.Expires)).run("pim-ssh policy renew")
	case doc.Expires <= c.Clock().Add(renewalNotice):
		return missing("it expires at %s, and then no grant, or session under one, can start", c.Instant(doc.Expires)).run("pim-ssh policy renew")
	default:
		return present("revision %d is valid until %s", doc.Revision, c.Instant(doc.Expires))
	}
}

func checkBrokers(ctx context.Context, c *cli.Connection) Result {
	if listed := len(c.Policy().Brokers); listed < enoughBrokers {
		more := enoughBrokers - listed
		return missing("the policy has %s, so one failure stops all new access", text.Count(listed, "broker")).
			runAt("as root on "+text.Count(more, "new machine")+"; it prints a join code", "pim-brokerd setup --address HOST:7443").
			run("pim-ssh cluster add" + strings.Repeat(" CODE", more))
	}

	shown, err := c.Read(ctx, (*api.Client).ClusterWithLinks)
	if err != nil {
		return unchecked(err)
	}
	if broken := shown.BrokenLinks(); broken != "" {
		return missing("%s, so one failure may stop all new access", broken).run("pim-ssh cluster status")
	}

	voters := len(shown.Voters())
	answering := slices.DeleteFunc(shown.Voters(), func(b api.BrokerView) bool { return !b.Reachable })
	if majority := voters/2 + 1; len(answering) <= majority {
		return missing("%s of %d in the policy can vote now, so one failure stops all new access", text.Count(len(answering), "broker"),
			len(c.Policy().Brokers)).run("pim-ssh cluster status")
	}
	for _, b := range answering {
		if b.Reaches == nil {
			return unchecked(fmt.Errorf("%s did not report which brokers it reaches", b.Name))
		}
	}
	return present("%d of %d voting brokers answer and reach each other, as reported by %s", len(answering), voters, shown.AnsweredBy)
}

func checkRecovery(ctx context.Context, c *cli.Connection) Result {
	b := c.Policy().Breakglass
	if b == nil {
		return checkCustodians(ctx, c)
	}
	path, err := breakglasskit.FindRecoveryKey(ctx, c.Env, b)
	if err != nil {
		return unchecked(err)
	}
	if path != "" {
		return missing("the recovery key is still on this computer, so it would be lost or stolen with it").
			run("mv " + text.ShellWord(path) + "* USBSTICK")
	}
	return present("the policy has %s; only a drill shows that you still have them", text.Count(len(b.Custodians), "break-glass key"))
}

func checkCustodians(ctx context.Context, c *cli.Connection) Result {
	var r Result
	command := "pim-ssh breakglass custodians NAME.pub NAME.pub NAME.pub"
	switch b := c.Policy().Breakglass; {
	case b == nil:
		r = missing("there is no break-glass key, so only a host's console lets you in during an outage")
	case b.Needed < 2:
		r = missing("one key alone opens every host")
		// If the recovery key is no longer where `pim-ssh init` wrote it, the user has to pass its path.
		if path, _ := breakglasskit.FindRecoveryKey(ctx, c.Env, b); path == "" {
			command += " --key RECOVERYKEY"
		}
	case len(b.Custodians) == b.Needed:
		return missing("all %d are needed, so one lost key makes break-glass unusable", b.Needed).
			runAt("one more custodian, on an offline computer; it writes NAME.pub", "pim-ssh breakglass keygen NAME").
			run("pim-ssh breakglass custodians " + strings.Join(cli.Names(b.Custodians), ".pub ") +
				".pub NAME.pub")
	default:
		return present("any %d of %d must act together", b.Needed, len(b.Custodians))
	}
	return r.runAt("each of three custodians, on an offline computer; it writes NAME.pub", "pim-ssh breakglass keygen NAME").run(command)
}

func checkMFA(_ context.Context, c *cli.Connection) Result {
	doc := c.Policy()
	var r Result
	keyless := AdminsWithoutSecurityKey(doc)
	isRequired := doc.Stewards.SecondFactor != policy.NoFactor && doc.OperatorSecondFactor != policy.NoFactor
	switch {
	case isRequired && len(keyless) == 0:
		return present("stewards and operators must sign with a security key, and each has one")
	case isRequired:
		r = missing("a security key is required, but the policy lists none for %s", cli.List(keyless))
	case doc.Stewards.SecondFactor == policy.NoFactor:
		r = missing("stewards need no security key, so stolen key files can change the policy")
	default:
		r = missing("operators need no security key, so a stolen key file can add hosts and remove brokers")
	}

	for _, person := range keyless {
		// The current user needs no command of their own if `pim-ssh policy require-mfa` is suggested below, because
		// that also adds their security key.
		if isRequired || person != c.Person() {
			r = r.run("pim-ssh user add " + string(person) + " --security-key")
		}
	}
	if isRequired {
		return r
	}
	return r.run("pim-ssh policy require-mfa")
}

const addSteward = "pim-ssh user add NAME --steward --security-key"

func checkStewards(_ context.Context, c *cli.Connection) Result {
	s := c.Policy().Stewards
	if s.SecondFactor != policy.NoFactor {
		s.People = lists.Keep(s.People, c.Policy().HasSecurityKey)
	}
	switch {
	case len(s.People) == 1:
		return missing("only %s can change or renew the policy", s.People[0]).run(addSteward)
	case len(s.People) <= s.Threshold:
		return missing("all %d must sign, so the policy cannot be renewed while one is away", s.Threshold).run(addSteward)
	default:
		return present("any %d of %s can change and renew the policy", s.Threshold, cli.List(s.People))
	}
}

func checkKit(_ context.Context, c *cli.Connection) Result {
	if b := c.Policy().Breakglass; b != nil && breakglasskit.ExistsFor(c.Env, *b) {
		return present("you created one for the current custodians")
	}
	// Report the kit as missing only if this user is the only steward. Otherwise someone else may have created it on
	// their own computer.
	if len(c.Policy().Stewards.People) > 1 || !c.Policy().Steward(c.Person()) {
		return Result{State: isUnchecked, Summary: "none for the current custodians was created on this computer; " +
			"if they have none, run: pim-ssh breakglass kit"}
	}
	return missing("you have not created one for the current custodians on this computer").run("pim-ssh breakglass kit")
}

func checkDrill(ctx context.Context, c *cli.Connection) Result {
	if c.Policy().Breakglass == nil {
		return missing("there is no break-glass key to test")
	}

	brokers, err := c.API(ctx)
	if err != nil {
		return unchecked(err)
	}
	drills, err := api.ReadDrills(ctx, brokers)
	if err != nil || drills == nil {
		return unchecked(cmp.Or(err, errors.New("the broker did not report on drills; it may need an upgrade")))
	}

	const summary = "a broker knows of %s on which the current keys passed a drill in the last 90 days"
	switch passed := text.Count(drills.Passed, "host"); {
	case len(drills.Untested) > 0:
		command := "pim-ssh breakglass drill"
		for _, host := range drills.Untested {
			// Validate the host name, because it comes from a broker and the user will paste it into a shell.
			if _, err := statement.ParseHostName(string(host)); err != nil {
				return unchecked(err)
			}
			command += " " + string(host)
		}
		r := missing(summary, passed).run(command + strings.Repeat(" --key KEY", c.Policy().Breakglass.Needed))
		r.Essential = drills.Overdue
		return r
	case drills.Passed == 0:
		return missing("no host enforces yet, so break-glass cannot be tested")
	default:
		return present(summary, passed)
	}
}

func checkBackups(ctx context.Context, c *cli.Connection) Result {
	doc := c.Policy()
	if !doc.HasBackupJob() || !doc.Eligible(policy.BackupJob, policy.BackupJob) {
		return missing("the backup job is not set up, so the brokers cannot tell you if backups stop; move its key offline").
			run("pim-ssh audit keygen ~/backup.key").
			run("pim-ssh user add pim-ssh-backup")
	}

	users, err := userview.ReadEligibility(ctx, c, policy.BackupJob)
	if err != nil {
		return unchecked(err)
	}
	cluster, err := c.Read(ctx, (*api.Client).Cluster)
	if err != nil {
		return unchecked(err)
	}
	var last statement.Time
	for _, user := range users {
		last = max(last, user.LastBackup)
	}

	limit := statement.Seconds(doc.Alert(policy.BackupOverdue).Threshold)
	when := "in the last " + limit.Text()
	if last < cluster.RestoredAt { // a backup lacks its own run, and its machine may be gone
		when = "since the restore at " + c.Instant(cluster.RestoredAt)
	} else if c.Clock() < last.Add(limit) {
		return present("a broker reports that the backup job completed a run at %s", c.Instant(last))
	}
	return missing("the backup job has not completed a run %s", when).
		runAt("as root on the backup machine", "systemctl start pim-ssh-backup").
		runAt("or, if that machine is gone", "pim-ssh user add pim-ssh-backup --lost")
}

func checkNotifications(ctx context.Context, c *cli.Connection) Result {
	brokers, err := c.API(ctx)
	if err != nil {
		return unchecked(err)
	}
	all, err := brokers.Deliveries(ctx)
	if err == nil {
		err = brokers.CheckDestinations(ctx)
	}
	if broker.KindOf(err) == broker.Invalid {
		return missing("%v", err).runAt("as root on that broker, after copying /etc/pim-ssh and "+
			"/etc/systemd/system/pim-brokerd.service.d from another", "systemctl daemon-reload && systemctl restart pim-brokerd")
	}
	if err != nil {
		return unchecked(err)
	}

	if len(all) == 0 {
		return missing("the leader has no destination, so nobody is told of requests and alerts").
			runAt("as root on each broker, one at a time", "pim-brokerd add-notify NAME URL")
	}
	names := lists.SortedKeys(all)
	for _, name := range names {
		switch d := all[name]; {
		case d.Invalid || d.Error != "":
			failing := missing("sending to %s fails", name).run("pim-ssh alerts notify status")
			failing.isFault = true
			return failing
		case d.Sent == 0:
			return missing("nothing has been delivered to %s yet", name).run("pim-ssh alerts notify test")
		}
	}
	return present("the leader reports deliveries to %s, and no voting broker reports other destinations", cli.List(names))
}

func checkRules(ctx context.Context, c *cli.Connection) Result {
	shown, err := c.Read(ctx, (*api.Client).Cluster)
	if err != nil {
		return unchecked(err)
	}
	if shown.Rules < event.Rules {
		return missing("the brokers decide by version %d, which lacks the safeguards of version %d", shown.Rules, event.Rules).
			runAt("once every broker, operator, auditor and the backup job has this release", fmt.Sprint("pim-ssh cluster rules ", event.Rules))
	}
	return present("the brokers decide by version %d", shown.Rules)
}

func checkPolicyVersion(_ context.Context, c *cli.Connection) Result {
	if version := c.Policy().V; version < policy.Version {
		return missing("it is signed in version %d, which lacks the safeguards of version %d", version, policy.Version).
			runAt("once every host, broker and user has this release", "pim-ssh policy renew --upgrade")
	}
	return present("it is signed in the newest version")
}

func checkSSO(_ context.Context, c *cli.Connection) Result {
	issuers := maps.Clone(c.Policy().Issuers)
	// Ignore identity providers without a client ID, which only serve CI jobs.
	maps.DeleteFunc(issuers, func(_ statement.IssuerName, i policy.Issuer) bool { return i.Client == "" })
	if len(issuers) == 0 {
		return missing("there is no identity provider, so every joiner and leaver needs a policy change").
			run("pim-ssh policy add-sso NAME --url URL --client ID")
	}
	return present("the policy lists %s; no login was tested", cli.List(lists.SortedKeys(issuers)))
}

func checkThreshold(_ context.Context, c *cli.Connection) Result {
	s := c.Policy().Stewards
	if s.Threshold > 1 {
		return present("%d stewards must sign each revision", s.Threshold)
	}
	r := missing("one steward alone can give anyone any role")
	if len(s.People) < 3 {
		return r.runAt("once there are three stewards", "pim-ssh policy edit stewards.threshold=2")
	}
	return r.run("pim-ssh policy edit stewards.threshold=2")
}

func checkAdminRoles(_ context.Context, c *cli.Connection) Result {
	doc := c.Policy()
	permanent := slices.Concat(text.Strings(doc.Operators), text.Strings(doc.Auditors), text.Strings(doc.AuditorGroups))
	if len(permanent) > 0 {
		return missing("these are permanent operators or auditors: %s", cli.List(lists.SortedSet(permanent))).
			run("pim-ssh policy add-admin-roles")
	}
	return present("the policy lists no permanent operator or auditor")
}

func checkDelay(_ context.Context, c *cli.Connection) Result {
	if delay := c.Policy().Stewards.Delay; delay > 0 {
		return present("revisions wait for %s, and any steward can stop them", delay.TextInOneUnit())
	}
	return present("none, and none is required; revisions take effect immediately")
}

// AdminsWithoutSecurityKey returns the stewards and operators who could not sign if the policy required MFA of them.
func AdminsWithoutSecurityKey(doc *policy.Document) []statement.Person {
	admins := slices.Concat(doc.Stewards.People, doc.Admins(statement.Operator))
	return slices.DeleteFunc(lists.SortedSet(admins), doc.HasSecurityKey)
}
