package breakglasskit

import (
	"fmt"
	"slices"
	"strings"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
)

// The printed instructions are written for someone who has never used pim-ssh, at three in the morning. They say what
// is needed, what to type, what success looks like and what each error means, quoting ssh's own messages.

// secondSheetTitle must not change, because RemoveOldSheet recognises existing files by it.
const secondSheetTitle = "BREAK-GLASS: custodians and servers"

// page returns the printable instructions. If the lists of custodians and hosts do not fit on the same sheet, it
// returns them as a second sheet. Otherwise the second result is nil.
func (k Kit) page() (sheet, *sheet) {
	page := sheet{title: "BREAK-GLASS: emergency access to a server when nothing else works"}
	page.parts = []sheetPart{
		{"", wrapped(k.whoCanLogIn() +
			" You do not need DNS or pim-ssh. Users on the server are notified, and the session is recorded and reviewed.")},
		{"WHAT YOU NEED", k.atHand()},
		{fmt.Sprintf("WHAT TO TYPE (replace %s with the name of your server)", k.Hosts[0].Name), k.steps()},
		{"IT WORKED IF YOU SEE", k.success()},
		{"IF YOU SEE AN ERROR", k.refusals()},
		{"IF THE SERVER IS NEWER THAN THIS PAGE, OR YOU DO NOT HAVE THE FOLDER", k.withoutTheFolder()},
		{"TO CONNECT THROUGH A BASTION, type this instead of step 2", append(
			typedLine(k.line("sh via YOU@BASTION")+" "+string(k.Hosts[0].Name)),
			"  If your own login there fails and BASTION is a listed server, omit YOU@.")},
	}

	footer := fmt.Sprintf("Policy revision %d, %s. To update: pim-ssh breakglass kit", k.revision, k.made)
	lists := []sheetPart{{"CUSTODIANS", k.custodians()}, {"SERVERS", k.servers()}, {"", []string{footer}}}
	whole := sheet{title: page.title, parts: slices.Concat(page.parts, lists)}
	if strings.Count(whole.text(), "\n") <= sheetLines {
		return whole, nil
	}

	page.parts = append(page.parts, sheetPart{"CUSTODIANS AND SERVERS are listed on the other sheet, hosts.txt",
		[]string{footer}})
	return page, &sheet{title: secondSheetTitle, parts: lists}
}

// quorum returns the phrase that says how many custodians are needed. Do not reword it: custodiansAreIn searches
// existing kits for this text, so a change would make every stored kit appear stale.
func (k Kit) quorum() string {
	if k.IsOneKey() {
		return "The holder of the one recovery key"
	}
	return fmt.Sprintf("Any %d of the %d custodians", k.Needed, len(k.Custodians))
}

func (k Kit) whoCanLogIn() string {
	if k.IsOneKey() {
		return k.quorum() + " can log in and become root."
	}
	return k.quorum() + " (key holders) can log in together and become root."
}

// withoutTheFolder returns the instructions for logging in without the kit's files. The command uses a HostKeyAlias
// that is in no known_hosts file. ssh therefore always asks for the server's fingerprint, and cannot refuse because of
// an outdated host key. It names the algorithms, because ssh's own preference depends on its version.
func (k Kit) withoutTheFolder() []string {
	algorithms := strings.Replace(strings.Join(k.hostKeyTypes(), ","), ssh.KeyAlgoRSA, ssh.KeyAlgoRSASHA512, 1)
	command := "ssh -F none -o IdentitiesOnly=yes -o HostKeyAlias=new-server -o UserKnownHostsFile=/dev/null " +
		"-o HostKeyAlgorithms=" + algorithms
	return slices.Concat(
		[]string{
			"  Get the server's ADDRESS and SHA256:… fingerprint from the list, its console",
			"  or boot log, or an operator (\"pim-ssh breakglass kit SERVER\" works offline)."},
		typedLine(k.line(command)+" "+string(policy.BreakglassAccount)+"@ADDRESS"),
		[]string{
			"  When ssh asks, type the fingerprint instead of yes. Without it, typing yes",
			"  reveals no key, but the server could be fake: enter no passwords or secrets."})
}

// typedLine formats a command for the sheet. A command that is too wide is continued with backslashes.
func typedLine(command string) []string {
	lines := wrapped(command)
	for i := range lines {
		lines[i] = "\t" + lines[i]
		if i < len(lines)-1 {
			lines[i] += " \\"
		}
	}
	return lines
}

// wrapped breaks a line so that it fits the sheet, even as an indented command that is continued.
func wrapped(line string) []string {
	return text.WrapParagraph(line, sheetColumns-len(commandIndent+` \`))
}

// CustodianNames returns the names of the custodians in alphabetical order.
func (k Kit) CustodianNames() []policy.CustodianName { return lists.SortedKeys(k.Custodians) }

func (k Kit) atHand() []string {
	keys := fmt.Sprintf("  %d custodians, each with their key file and its passphrase or security key.", k.Needed)
	if k.IsOneKey() {
		keys = "  The recovery key's file, and its passphrase if it has one."
	}
	return []string{"  The break-glass folder, on a computer that has ssh and can reach the server.", keys}
}

func (k Kit) custodians() []string {
	var lines []string
	for _, name := range k.CustodianNames() {
		lines = append(lines, fmt.Sprintf("  %-12s %s", name, k.Custodians[name].Fingerprint()))
	}
	return lines
}

// line appends an -i option to command for each key file that is needed.
func (k Kit) line(command string) string {
	for _, name := range k.CustodianNames()[:k.Needed] {
		command += " -i ~/bg/" + string(name)
	}
	return command
}

func (k Kit) steps() []string {
	var files []string
	for _, name := range k.CustodianNames()[:k.Needed] {
		files = append(files, "/media/…/"+string(name))
	}
	return slices.Concat(
		[]string{"  1  Go to the folder, and copy the key files to a private directory:",
			"\tcd /media/…/break-glass; umask 077; mkdir ~/bg"},
		typedLine("cp "+strings.Join(files, " ")+" ~/bg"),
		[]string{"  2  Log in. Each custodian types their passphrase or touches their key:"},
		typedLine(k.line("ssh -F ssh_config")+" "+string(k.Hosts[0].Name)),
		[]string{
			"  3  Become root and fix the problem. Exit twice to log out. Time limit: " + k.Longest.Text() + ".",
			"\tsudo -i",
			"  4  Delete the copies of the keys:", "\trm -r ~/bg",
		})
}

func (k Kit) success() []string {
	prompt := fmt.Sprintf("  %s@%s:/$   (you are logged in)", policy.BreakglassAccount, k.Hosts[0].Name)
	if k.IsOneKey() {
		return []string{prompt}
	}
	return []string{"  Authenticated using \"publickey\" with partial success.   (one key accepted)", prompt}
}

func (k Kit) refusals() []string {
	console := "Log in at its console with the root password."
	if k.console == policy.ConsoleRefuses {
		console = "Boot the server from a rescue system."
	}
	denied := fmt.Sprintf("Fewer than %d different keys were accepted.", k.Needed)
	if k.IsOneKey() {
		denied = "The key was not accepted."
	}

	return []string{
		"  Permission denied (publickey)   (\"Load key …\" means that file is damaged)",
		"      " + denied + " To see whose key a file is:",
		"\tssh-keygen -lf ~/bg/" + string(k.CustodianNames()[0]),
		"  UNPROTECTED PRIVATE KEY FILE, bad permissions",
		"      Other users can read the copies. Repeat step 1 exactly as shown.",
		"  REMOTE HOST IDENTIFICATION HAS CHANGED, Host key verification failed",
		"      The server is newer than this page, or is fake. See the next section.",
		"  Could not resolve hostname: type the server's ADDRESS instead of its name.",
		"  The authenticity of host … can't be established: see the next section.",
		"  Connection timed out, No route to host",
		"      The server is off or unreachable. To try another of its addresses, add",
		"      -o HostName=ADDRESS to the ssh command.",
		"  Connection refused, Connection closed",
		"      sshd is down. " + console,
		"  Can't open user config file ssh_config: go to the folder, as in step 1.",
	}
}

func (k Kit) servers() []string {
	widest := 0
	for _, host := range k.Hosts {
		widest = max(widest, len(host.Name))
	}
	var lines []string
	types := k.hostKeyTypes()
	for _, host := range k.Hosts {
		lines = append(lines, host.lines(min(widest, 14), host.fingerprint(types))...)
	}
	return lines
}

// lines formats the host's name, host key fingerprint and addresses, on one line if they fit.
func (h Host) lines(width int, fingerprint string) []string {
	addresses := strings.Join(h.Addresses, " ")
	if whole := fmt.Sprintf("  %-*s  %s  %s", width, h.Name, fingerprint, addresses); len(whole) <= sheetColumns {
		return []string{whole}
	}
	lines := []string{"  " + string(h.Name), "      " + fingerprint}
	for _, line := range wrapped(addresses) {
		lines = append(lines, "      "+line)
	}
	return lines
}
