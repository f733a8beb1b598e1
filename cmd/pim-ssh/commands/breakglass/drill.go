package breakglass

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/breakglasskit"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hostview"
	"pim-ssh/cmd/pim-ssh/term"
)

// drillJSON is one host's line of `breakglass drill -o json`.
type drillJSON struct {
	Host       statement.HostName     `json:"host"`
	Passed     bool                   `json:"passed"`
	Failed     []string               `json:"failed"`
	Custodians []policy.CustodianName `json:"custodians"`
}

func drillCommand(env *cli.Env) *cobra.Command {
	var flags sessionFlags
	var all bool
	cmd := &cobra.Command{
		Use:   "drill HOST... | --all",
		Short: "test that break-glass access works with the host's agent stopped",
		Long: "Logs in to each host with the custodians' keys, stops pim-hostd, logs in again, becomes root, and\n" +
			"restarts pim-hostd. It also checks that a single key is refused. If the drill is interrupted, the\n" +
			"host restarts pim-hostd by itself after five minutes.\n\n" +
			"While pim-hostd is stopped, grants cannot start new sessions on that host; running sessions\n" +
			"continue. The result is saved in the audit log. Test any three hosts every 90 days;\n" +
			"pim-ssh doctor says when that is due.",
		Example: "  # Test a sample\n" +
			"  pim-ssh breakglass drill db1 web1 web2 --key /media/usb/c1 --key /media/usb2/c2\n\n" +
			"  # Test every host\n" +
			"  pim-ssh breakglass drill --all --key /media/usb/c1 --key /media/usb2/c2",
		ValidArgsFunction: cli.Complete(env, savedHosts),
		RunE: func(cmd *cobra.Command, args []string) error {
			if all == (len(args) > 0) {
				return cli.Usage("pim-ssh breakglass drill HOST, or --all", "specify either host names or --all")
			}
			if flags.via != "" && !strings.Contains(flags.via, "@") {
				return cli.Usage("--via YOU@"+flags.via,
					"a drill requires your own login on the bastion, because break-glass access to it would raise a "+
						"real alert")
			}
			return drill(cmd.Context(), env, args, flags)
		},
	}

	cmd.Flags().BoolVar(&all, "all", false, "test every host")
	flags.addTo(cmd, env)
	return cmd
}

func drill(ctx context.Context, env *cli.Env, names []string, flags sessionFlags) error {
	seen, _ := refreshHosts(ctx, env)
	k, err := breakglasskit.New(ctx, env, names)
	if err != nil {
		return err
	}
	k.Hosts = onlyEnforcing(env, k.Hosts, seen)
	if len(k.Hosts) == 0 {
		return cli.Denied("pim-hostd enforce, on the host", "no hosts to test: break-glass access only works on "+
			"hosts in enforce mode")
	}

	if !breakglasskit.WarnIfStale(env) {
		env.Term.Info("the drill does not test the custodians' kits; to check one, run: pim-ssh breakglass kit " +
			"--check --dir FOLDER")
	}

	c, err := env.Offline()
	if err != nil {
		return err
	}
	defer c.Close()
	if c.Update(ctx) == nil { // a drill also works without brokers
		if err := c.RequireAdmin(nil, statement.Operator, statement.Auditor); err != nil {
			return err
		}
	}

	a, err := gatherCustodians(ctx, env, k, flags)
	if err != nil {
		return err
	}
	defer a.close()

	var failed []string
	announcing := true
	for _, host := range k.Hosts {
		if announcing {
			err := announce(ctx, c, host.Name, a.chosen())
			if err != nil && !cannotAnnounce(err) {
				return fmt.Errorf("the drill stopped before %s: %w", host.Name, err)
			}
			if err != nil {
				env.Term.Warn("the alerts for these break-glass sessions will not be marked as a drill: %s", err)
				announcing = false
			}
		}

		failures := a.drill(ctx, host.Name)
		if len(failures) > 0 {
			failed = append(failed, string(host.Name))
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}

		if env.JSON() {
			result := drillJSON{host.Name, len(failures) == 0, failures, a.chosen()}
			if err := env.Term.JSON(result); err != nil {
				return err
			}
			continue
		}
		if len(failures) == 0 {
			env.Term.Result("%s: %s", host.Name, term.Cell{Text: "passed", Tone: term.Good})
		}
		for _, failure := range failures {
			env.Term.Result("%s: %s", host.Name, term.Cell{Text: failure, Tone: term.Danger})
		}
	}

	if len(failed) > 0 {
		return fmt.Errorf("the break-glass drill failed on %s of %d: %s", text.Count(len(failed), "host"), len(k.Hosts),
			strings.Join(failed, " "))
	}
	env.Term.Info("the drill is waiting for review; see: pim-ssh inbox")
	return nil
}

var errNotAdmin = errors.New("only an operator or an auditor can announce a drill")

// cannotAnnounce reports whether announcing a drill failed for a reason that the user cannot fix by requesting a role
// or by signing again. There are three such reasons: the user is not eligible to be an operator or auditor, no broker
// is available, or the brokers do not support announcements yet. Brokers report the last of these, an old rules
// version, as broker.Invalid.
func cannotAnnounce(err error) bool {
	kind := broker.KindOf(err)
	return errors.Is(err, errNotAdmin) || kind == broker.Unavailable || kind == broker.Invalid
}

// announce tells the brokers about a drill, so that its break-glass sessions raise only one alert and are reviewed
// together.
func announce(ctx context.Context, c *cli.Connection, host statement.HostName,
	custodians []policy.CustodianName) error {
	if doc := c.Policy(); !doc.MayBe(statement.Operator, c.Person()) && !doc.MayBe(statement.Auditor, c.Person()) {
		return errNotAdmin
	}
	head, err := c.Head(statement.KindDrill, client.FilingLife)
	if err != nil {
		return err
	}
	body := statement.Drill{Head: head, On: host}
	for _, name := range custodians {
		body.Custodians = append(body.Custodians, statement.Person(name))
	}
	_, err = c.Submit(ctx, body)
	return err
}

// onlyEnforcing filters out the hosts that reported observe mode, where break-glass access does not work.
func onlyEnforcing(env *cli.Env, all []breakglasskit.Host, seen []hostview.Host) []breakglasskit.Host {
	observing := map[statement.HostName]bool{}
	for _, host := range seen {
		observing[host.Name] = host.Mode == statement.Observing
	}
	return slices.DeleteFunc(all, func(host breakglasskit.Host) bool {
		if observing[host.Name] {
			env.Term.Info("%s: skipped: the host is in observe mode", host.Name)
		}
		return observing[host.Name]
	})
}

// stopAgent is the script that a drill runs as root on a host, to test that break-glass access works without pim-hostd.
// The script stops pim-hostd and waits for a line on standard input. Meanwhile, pim-ssh tries a second login, and then
// sends any failure messages as that line.
//
// The script then restarts pim-hostd, even if its input was closed instead. If the script is killed, a systemd timer
// restarts pim-hostd.
const stopAgent = `set -u
back="systemctl start pim-hostd.socket pim-hostd.service"
systemd-run --quiet --collect --unit=pim-breakglass-drill --on-active=300 $back ||
  { echo "cannot set the timer that restarts pim-hostd"; exit 1; }
systemctl stop pim-hostd.socket pim-hostd.service
echo stopped
read -r wrong || wrong="drill: interrupted"
$back || wrong="$wrong; agent: restart failed"
systemctl stop pim-breakglass-drill.timer
pim-hostd drilled ${wrong:+"$wrong"} && echo recorded
`

// stepTimeout is how long each step on a host may take: in an emergency the login has to be quick.
const stepTimeout = time.Minute

// drill runs the drill on one host and returns the failures.
func (a *custodianAgent) drill(ctx context.Context, host statement.HostName) []string {
	for _, name := range a.chosen() {
		if a.kit.Custodians[name].SecurityKey() {
			a.Term.Info("%s: %s must touch their security key each time it blinks (two or three times)", host, name)
		}
	}

	ctx, cancel := context.WithTimeout(ctx, 4*stepTimeout)
	defer cancel()
	first := a.ssh(ctx, a.chosen(), host, "sudo -n /bin/sh -c '"+stopAgent+"'")
	var stderr bytes.Buffer
	first.Stderr = &stderr
	in, err := first.StdinPipe()
	if err != nil {
		return []string{err.Error()}
	}
	out, err := first.StdoutPipe()
	if err == nil {
		err = first.Start()
	}
	if err != nil {
		return []string{err.Error()}
	}

	output := bufio.NewScanner(out)
	if !output.Scan() || output.Text() != "stopped" {
		in.Close()
		text := output.Text()
		err := first.Wait()
		return []string{fmt.Sprintf("first login: %s", lastLine(text, stderr.String(), err))}
	}

	failures := a.withoutAgent(ctx, host)
	io.WriteString(in, strings.Join(failures, "; ")+"\n")
	in.Close()
	recorded := output.Scan() && output.Text() == "recorded"
	if err := first.Wait(); err != nil || !recorded {
		failures = append(failures, fmt.Sprintf("reporting the result: %s", lastLine(output.Text(), stderr.String(), err)))
	}
	return failures
}

// withoutAgent runs the part of a drill during which pim-hostd is stopped. It checks that the custodians can still log
// in together, and that one custodian alone cannot. It returns a message for each failure, which the host then signs
// and reports to the audit log.
func (a *custodianAgent) withoutAgent(ctx context.Context, host statement.HostName) []string {
	var failures []string
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	second := a.ssh(ctx, a.chosen(), host, "systemctl is-active pim-hostd.service; sudo -n id -u")
	var stderr bytes.Buffer
	second.Stderr = &stderr
	out, err := second.Output()
	if err != nil {
		failures = append(failures, "second login: "+lastLine("", stderr.String(), err))
	} else if text := strings.Fields(string(out)); len(text) != 2 || text[0] == "active" || text[1] != "0" {
		failures = append(failures, "second login: "+lastLine(string(out), "", nil))
	}

	alone := a.ssh(ctx, a.chosen()[:1], host, "true")
	if !a.kit.IsOneKey() && alone.Run() == nil {
		failures = append(failures, fmt.Sprintf("sshd: the key of %s alone opens this host", a.chosen()[0]))
	}
	return failures
}

// afterReason matches the lines that follow the reason for a failure: the statistics of ssh, and sudo's guess at a fix.
var afterReason = text.LazyRegexp(`(?m)^(Transferred: |Bytes per second: |sudo: If sudo is running in a container).*\n?`)

// lastLine returns the last line of what a command printed, in a form that fits into a report.
func lastLine(stdout, stderr string, err error) string {
	stderr = afterReason().ReplaceAllString(stderr, "")
	lines := strings.Split(strings.TrimSpace(stderr+"\n"+strings.TrimSpace(stdout)), "\n")
	text := strings.TrimSpace(lines[len(lines)-1])
	if text == "" {
		text = errors.Join(err, errors.New("no answer")).Error()
	}
	text = strings.Map(func(r rune) rune {
		if r < ' ' || r == '\'' {
			return ' '
		}
		return r
	}, text)
	return strings.ToValidUTF8(text[:min(len(text), maxReason)], "")
}

// maxReason is the maximum length of the error text in each of a drill's failure messages, in bytes. A host reports all
// its failures as one string, which must fit in statement.MaxItem.
const maxReason = 120
