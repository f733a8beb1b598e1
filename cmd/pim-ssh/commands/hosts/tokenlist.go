package hosts

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/lib/bounded"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/pam/pool/tokenfile"
)

const (
	maxHostList = 16 << 20
	listHint    = "write one host per line, such as: db1 tier=db 10.0.0.5"
)

// runTokens implements host token --from. It skips hosts that are enrolled or have a token, so it can be rerun after an
// interruption, or with a longer list.
func runTokens(ctx context.Context, env *cli.Env, flags tokenFlags) error {
	bodies, doubts, err := readHostList(flags)
	if err != nil {
		return err
	}
	c, life, err := connectAsOperator(ctx, env, flags)
	if err != nil {
		return err
	}
	if flags.signOnce {
		if cluster, err := c.Read(ctx, (*api.Client).Cluster); err != nil || cluster.Rules < feature.TokenBatches {
			return cmp.Or[error](err, broker.Refuse(broker.Invalid, "rules-too-old", feature.TokenBatches))
		}
	}

	var names []statement.HostName
	var labels []map[string]string
	for _, body := range bodies {
		names = append(names, body.Name)
		labels = append(labels, body.Labels)
	}
	enrolled, err := c.HostsNamed(ctx, names...)
	if err != nil {
		return err
	}
	warnOfSharedAddresses(env, conflictingHosts(ctx, c, bodies...), bodies...)

	dir := cmp.Or(flags.file, "tokens")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}

	// Fetch the blocked keys, to detect existing token files that were signed with one and so no longer work. That
	// check is optional, so ignore the error.
	blocked, _ := c.Read(ctx, (*api.Client).BlockedKeys)
	removed := env.RemovedHosts()
	var needed []statement.HostToken
	var otherLabels []statement.HostName
	for _, body := range bodies {
		path := tokenPath(dir, body.Name)
		if host, is := enrolled[body.Name]; is {
			if !maps.Equal(host.Token.Labels, body.Labels) {
				otherLabels = append(otherLabels, body.Name)
			}
			continue
		}

		warnOfListedLabels(c, body)
		old, proof, there := tokenIn(path)
		if there && old.Deployment != c.Chain().Deployment() && old.Expires > env.Clock() {
			return cli.Invalid("choose another folder with --out", "%s is for another deployment", path)
		}
		isSpent := old.Expires <= env.Clock() || old.Created <= removed[body.Name].At || !isAccepted(c, proof, blocked)
		if there && isSpent {
			env.Term.Info("replacing %s, which these brokers would not accept", path)
			os.Remove(path)
		} else if there && maps.Equal(old.Labels, body.Labels) && slices.Equal(old.Addresses, body.Addresses) {
			continue
		} else if there {
			return cli.Invalid("delete that file and every copy of it, then run this again", "%s has different labels "+
				"or addresses, and is valid until %s",
				path, env.Instant(old.Expires))
		}

		env.Term.Info("%s: labels %s, addresses %s", body.Name, labelsOrNone(body.Labels),
			cli.List(body.Addresses))
		needed = append(needed, body)
	}

	warnOfUnusedLabels(c, labels...)
	if len(doubts) > 0 {
		env.Term.Warn("warning: check these lines; if one is misread, correct it, delete its token and run this again:")
		env.Term.WarnSome(doubts, "see "+flags.from)
	}

	perSignature := 1
	if flags.signOnce {
		perSignature = len(bodies)
	} else if len(needed) > 1 && c.Policy().OperatorSecondFactor != policy.NoFactor {
		env.Term.Info("this takes %d touches of your security key; for only one, add --sign-once", len(needed))
	}
	for batch := range slices.Chunk(needed, perSignature) {
		files, err := signTokens(ctx, c, life, batch...)
		if err != nil {
			return err
		}
		for i, file := range files {
			err := saveToken(env, file, tokenPath(dir, file.Name), batch[i].Expires)
			if err := cmp.Or(err, context.Cause(ctx)); err != nil {
				return err
			}
		}
	}

	if len(otherLabels) > 0 {
		env.Term.Warn("these hosts are already enrolled, with other labels than in %s: %s; to change labels, run: "+
			"pim-ssh host label HOST KEY=VALUE", flags.from, summary.Some(otherLabels, ", "))
	}
	env.Term.Info("created %s, valid for %s; hosts skipped because they are enrolled or have a token: %d",
		text.Count(len(needed), "new token"), life.Text(), len(bodies)-len(needed))
	return nil
}

func tokenPath(dir string, name statement.HostName) string {
	return filepath.Join(dir, string(name)+".token")
}

// tokenIn reads a token that an earlier command wrote.
func tokenIn(path string) (token statement.HostToken, proof statement.Proof, there bool) {
	var file tokenfile.File
	data, err := bounded.ReadSigned(path)
	there = err == nil && statement.DecodeStrict(data, &file) == nil &&
		statement.DecodeStrict(file.Token.Payload, &token) == nil
	return token, file.Token, there
}

// isAccepted reports whether brokers still accept the signature of a token.
func isAccepted(c *cli.Connection, proof statement.Proof, blocked []broker.BlockedKey) bool {
	token, err := hostverify.VerifyToken(c.Chain(), proof)
	return err == nil && !slices.ContainsFunc(blocked, func(b broker.BlockedKey) bool { return b.Key == token.Signer() })
}

// readHostList parses the whole --from file, so that errors are found before anything is signed. The labels of --label
// apply to every host. doubts holds a warning for each line that may have been misread.
func readHostList(flags tokenFlags) (bodies []statement.HostToken, doubts []string, _ error) {
	if len(flags.addresses) > 0 {
		return nil, nil, cli.Usage(listHint, "--address cannot be used with --from; put each host's addresses in the file")
	}
	data, err := bounded.ReadFileUpTo(flags.from, maxHostList)
	if err != nil {
		return nil, nil, cli.Invalid(listHint, "%v", err)
	}

	lineOf := map[statement.HostName]int{}
	for i, line := range strings.Split(strings.ReplaceAll(string(text.Decode(data)), "\r", "\n"), "\n") {
		host := parseHostLine(line, flags.labels)
		if host.name == "" {
			continue
		}
		if len(bodies) == 0 && slices.Contains([]string{"name", "host", "hostname"}, host.name) {
			return nil, nil, cli.Invalid("put # before that line", "%s:%d looks like a header", flags.from, i+1)
		}
		body, err := host.body()
		if err != nil {
			return nil, nil, cli.Invalid(listHint, "%s:%d: %v", flags.from, i+1, err)
		}
		if first := lineOf[body.Name]; first != 0 {
			return nil, nil, cli.Invalid(listHint, "%s:%d: %s is already on line %d", flags.from, i+1, body.Name, first)
		}

		for _, doubt := range possibleMisreadings(host, len(bodies) == 0) {
			doubts = append(doubts, fmt.Sprintf("%s:%d: %s", flags.from, i+1, doubt))
		}
		bodies = append(bodies, body)
		lineOf[body.Name] = i + 1
	}

	if len(bodies) == 0 {
		return nil, nil, cli.Invalid(listHint, "%s does not list any hosts", flags.from)
	}
	return bodies, doubts, nil
}

// parseHostLine splits a line into a name, labels and addresses. It accepts the commas, semicolons and quotes of a
// spreadsheet export.
func parseHostLine(line string, labels []string) tokenFlags {
	line, _, _ = strings.Cut(line, "#")
	host := tokenFlags{labels: slices.Clone(labels)}
	separates := func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune(`,;"`, r) }
	for i, word := range strings.FieldsFunc(line, separates) {
		switch {
		case i == 0:
			host.name = strings.ToLower(word)
		case strings.Contains(word, "="):
			host.labels = append(host.labels, word)
		default:
			host.addresses = append(host.addresses, strings.ToLower(word))
		}
	}
	return host
}
