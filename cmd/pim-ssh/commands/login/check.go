package login

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/bounded"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/sso"
	"pim-ssh/cmd/pim-ssh/term"
)

const checkHint = "pim-ssh login --check"

// check implements login --check. It logs in with a throwaway key, and reports whether hosts would accept the token.
func check(ctx context.Context, env *cli.Env, o options) error {
	doc, err := policyToCheck(ctx, env, o.file)
	if err != nil {
		return err
	}
	name, err := chooseIssuer(doc, o.issuer)
	if err != nil {
		return err
	}

	r := &report{Issuer: name}
	if err := r.examine(ctx, env, doc, o.browsing); err != nil {
		if ctx.Err() != nil {
			return err
		}
		r.refused("provider", err)
	}

	if env.JSON() {
		err = env.Term.JSON(r)
	} else {
		r.print(env)
	}

	if len(r.Problems) > 0 {
		return cli.Invalid("", "the SSO configuration for %s has %s", name, text.Count(len(r.Problems), "problem"))
	}
	if len(r.Warnings) > 0 {
		env.Term.Info("the SSO configuration for %s has %s; nothing was saved", name, text.Count(len(r.Warnings), "warning"))
	} else {
		env.Term.Info("the SSO configuration for %s is valid; nothing was saved", name)
	}
	return err
}

// policyToCheck reads a policy.yaml or a signed policy file. If file is empty, it returns the policy of the joined
// deployment.
func policyToCheck(ctx context.Context, env *cli.Env, file string) (*policy.Document, error) {
	if file == "" {
		c, err := sso.Connect(ctx, env, nil, checkHint+" CHAINFILE")
		if err != nil {
			return nil, err
		}
		return c.Policy(), nil
	}

	data, err := bounded.ReadSigned(file)
	if err != nil {
		return nil, cli.Invalid(checkHint+" policy.yaml", "%v", err)
	}
	if !bytes.HasPrefix(bytes.TrimSpace(text.Decode(data)), []byte("{")) {
		doc, err := policyfile.Read(file, data)
		if c, notJoined := env.Offline(); err == nil && notJoined == nil && c.Policy().HasSSO() {
			// Check the file under the policy format version that this deployment would sign it with. That may be older
			// than the version that a new deployment gets, and have different SSO rules.
			doc.V = c.Chain().Next(doc, 0).V
		}
		return &doc, err
	}

	chain, err := client.ReadChain(data)
	if err != nil {
		return nil, cli.Invalid("ask a steward for the signed policy file", "%s: %v", file, err)
	}
	return chain.Current(), nil
}

// examine runs the checks and adds their results to r. It returns an error only for a failure that prevents further
// checks.
func (r *report) examine(ctx context.Context, env *cli.Env, doc *policy.Document, b browsing) error {
	p, err := sso.Discover(ctx, r.Issuer, doc.Issuers[r.Issuer])
	if err != nil {
		return err
	}

	r.checkDiscovery(p)
	t := trial{doc: doc, providerKeys: r.fetchKeys(ctx, p), head: statement.Head{SignIn: statement.SignIn{Issuer: r.Issuer}}}
	r.Keys = len(t.providerKeys)
	if p.Client == "" {
		r.compareKeys(ctx, p, t)
		return nil
	}

	if _, t.key, err = client.NewKey(env.Random); err != nil {
		return err
	}
	if t.head.SignIn.Salt, err = sso.NewSalt(env.Random); err != nil {
		return err
	}
	settings, _ := env.ReadSettings() // empty if the user has not joined yet
	t.user = settings.Person

	began := env.Clock()
	flow := codeFlow{Provider: p, browsing: b, fresh: true, nonce: statement.Commitment(t.head.Deployment, t.key, t.head.SignIn.Salt)}
	return flow.run(ctx, env, func(token string) (string, error) {
		t.head.SignIn.Token = token
		t.head.Created = env.Clock()
		t.took = env.Clock().Sub(began)
		r.compareKeys(ctx, p, t)
		r.checkToken(t)
		return fmt.Sprintf("The check found %s. Nothing was saved.", text.Count(len(r.Problems), "problem")), nil
	})
}

// refused adds an error to the report as a problem, with the error's hint as the fix.
func (r *report) refused(about string, err error) {
	fix := "send this error to the identity provider's administrator"
	if refusal := new(*broker.Error); errors.As(err, refusal) && (*refusal).Hint != checkHint {
		fix = (*refusal).Hint
	}
	r.problem(about, fix, "%v", err)
}

func (r *report) print(env *cli.Env) {
	card := term.Card{Title: "identity provider " + string(r.Issuer)}
	add := func(label, line string) {
		card.Fields = append(card.Fields, term.Field{Label: label, Lines: cli.NonEmpty(line)})
	}

	if r.Keys > 0 {
		add("keys", fmt.Sprint(r.Keys))
	}
	if r.TokenBytes > 0 {
		add("token", text.Count(r.TokenBytes, "byte"))
	}
	add("claims", strings.Join(r.Claims, " "))
	add("subject", r.Subject)
	if s := r.SignIn; s != nil {
		add("person", string(s.Person))
		add("account", string(s.Account))
		add("groups", text.Join(s.Groups, " "))
		add("factor", map[bool]string{true: "the token shows MFA", false: "the token does not show MFA"}[s.SecondFactor])
		add("lasts", "from "+env.Time(s.At)+" until "+env.Until(s.Until))
	}
	env.Term.Card(card)

	for _, one := range r.Problems {
		env.Term.Result("%s %s: %s\n  try: %s", term.Cell{Text: "problem:", Tone: term.Danger}, one.About, one.Text, env.InProfile(one.Fix))
	}
	for _, one := range r.Warnings {
		env.Term.Result("%s %s: %s\n  try: %s", term.Cell{Text: "warning:", Tone: term.Waiting}, one.About, one.Text, env.InProfile(one.Fix))
	}
	if r.Subject != "" {
		env.Term.Info("stewards must get each subject in the policy from the identity provider's administrator, never from the user")
	}
}
