package model_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest/generate"
	"pim-ssh/broker/brokertest/model"
	"pim-ssh/broker/brokertest/seeded"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/enforce/configfiles"
)

// An upper bound that allows everything would hide every bug, and one that is too low would raise false alarms.
func TestReferenceModelAllowsLoginsForExactlyAsLongAsTheProduct(t *testing.T) {
	shared := seeded.Shared(100, func(r *rand.Rand) *generate.Deployment { return generate.New(r) })
	seeded.Run(t, 500, func(c *seeded.Case) error {
		d := shared(c).Fork(c.Rand)
		world := &model.World{Published: d.Published()}
		d.OnSign = func(p statement.Proof) { world.Add(d.Signed(p)) }
		plan := d.Honest(generate.Pick(c.Rand, model.AllWays...), generate.Start)
		g, err := broker.Prove(d.Chain, d.Dossier(plan))
		host := plan.Host.Under(d.Chain.Current())
		if err != nil || g.On(host).LiveOn(host, g.From) != nil || len(g.Logins()) == 0 || len(g.Keys) == 0 {
			return nil
		}
		c.Count("login")
		use := model.Use{Account: string(g.Logins()[0]), Key: string(generate.Pick(c.Rand, g.Keys...))}
		at := model.Time(max(g.From, g.Newest))
		now := model.Now{Wall: at, True: at}
		end := model.Time(g.On(host).Until)
		view := model.NewHostView(world, d.Model, plan.Host.Model(), "")
		view.Contact(now)
		if _, until, why := view.MayStart(use, now); at < end && (why != model.OK || until < end) {
			return fmt.Errorf("the product allows a login until %d, the model until %d (%s)", end, until, why)
		}
		if until := view.MayLast(string(g.ID), use); until < end {
			return fmt.Errorf("the product ends the session at %d, the model at %d", end, until)
		}
		if _, _, why := view.MayStart(model.Use{Account: use.Account, Key: "another key"}, now); why == model.OK {
			return fmt.Errorf("the model lets any key log in to %s", use.Account)
		}
		view.ShowEnd(string(g.ID))
		if _, _, why := view.MayStart(use, now); why != model.Ended || view.MayLast(string(g.ID), use) != 0 {
			return fmt.Errorf("the model still allows an ended grant (%s)", why)
		}
		return nil
	}).Require(t, 20, "login")
}

func TestGeneratedSSHDKeyFilesAllowSameAccountsAsReferenceModel(t *testing.T) {
	seeded.Run(t, 20, func(c *seeded.Case) error {
		d := generate.New(c.Rand, func(doc *policy.Document) {
			doc.ListedKeysOnly = &policy.ListedKeysOnly{Hosts: policy.Selector{Labels: map[string]string{"tier": "db"}}}
		})
		doc := d.Chain.Current()
		host := generate.Pick(c.Rand, generate.Hosts...)
		files := configfiles.ForChain(configfiles.Platform{}, d.Chain, host.Name, host.Under(doc).Labels).OwnKeyFiles()
		for _, account := range generate.Accounts {
			for _, user := range doc.People {
				for _, key := range slices.Concat(user.Keys, user.Passkeys) {
					opens := strings.Contains(files[account], string(key))
					c.Count(fmt.Sprint("opens: ", opens))
					if d.Model.Newest().OpensWithoutGrant(host.Model(), string(account), string(key)) != opens {
						return fmt.Errorf("%s opens %s on %s: only the product says %t", key, account, host.Name, opens)
					}
				}
			}
		}
		return nil
	}).Require(t, 0, "opens: true", "opens: false")
}
