package generate

import (
	"cmp"
	"strings"

	"pim-ssh/broker/statement"
)

type admissionFlaw struct {
	name  string
	fits  func(*Admission) bool
	apply func(*Deployment, *Admission)
}

func isByOperator(a *Admission) bool { return a.Token.Pool == "" }

func isInPool(a *Admission) bool { return a.Token.Pool != "" }

func isByInstance(a *Admission) bool { return a.By.Token != nil }

func isByPoolKey(a *Admission) bool { return isInPool(a) && !isByInstance(a) }

// nameFlaw returns a flaw that renames a pool host. build gets the parts before and after the star in the pool's name
// pattern.
func nameFlaw(name string, build func(prefix, suffix string) string) admissionFlaw {
	return admissionFlaw{name, isByPoolKey, func(d *Deployment, a *Admission) {
		prefix, suffix, _ := strings.Cut(string(d.doc().Pools[a.Token.Pool].Names), "*")
		a.Token.Name = statement.HostName(cmp.Or(build(prefix, suffix), "db1"))
	}}
}

var admissionFlaws = []admissionFlaw{
	{"by any user", isByOperator, func(d *Deployment, a *Admission) { a.By = d.User(d.otherUser("")) }},
	{"operator without MFA", isByOperator, func(d *Deployment, a *Admission) {
		a.By.Key.PIN = false
		if Chance(d.Rand, 50) {
			a.By.Key = PlainKey(string(a.By.Person))
		}
	}},
	{"operator takes a pool's name", isByOperator, func(d *Deployment, a *Admission) {
		if Chance(d.Rand, 40) {
			a.Token.Name = Pick[statement.HostName](d.Rand, "app-2", "vm-1", "app-2.example")
		} else {
			a.Token.Addresses = append(a.Token.Addresses, Pick(d.Rand, "app-2", "[app-2]:22", "vm-1.", "app-2.example"))
		}
	}},
	{"operator backdates the admission", isByOperator, func(_ *Deployment, a *Admission) {
		a.By.Tamper = malformed(a.By.Key, func(t *statement.HostToken) { t.Admitted = t.Created.Add(-hour) })
	}},
	{"token valid for over a week", isInPool, func(_ *Deployment, a *Admission) {
		a.By.Tamper = malformed(a.By.Key, func(t *statement.HostToken) {
			t.Expires = t.Created.Add(7*statement.Day + 1)
		})
	}},
	{"operator signs for a pool", isInPool, func(d *Deployment, a *Admission) { a.By = d.Operator() }},
	{"pool's token without the pool", isInPool, func(_ *Deployment, a *Admission) {
		a.Token.Pool = ""
		a.Token.Name = "db1"
	}},
	{"other pool", isInPool, func(d *Deployment, a *Admission) {
		a.Token.Pool = Pick(d.Rand, without([]statement.PoolName{"app", "vm", "unknown"}, a.Token.Pool)...)
		a.Token.Name = Pick(d.Rand, a.Token.Name, statement.HostName(a.Token.Pool+"-1"))
	}},
	{"other name", isInPool, func(d *Deployment, a *Admission) {
		a.Token.Name = Pick(d.Rand, "db1", a.Token.Name+"0", a.Token.Name+".example", "x"+a.Token.Name)
	}},
	{"other address", isInPool, func(d *Deployment, a *Admission) {
		a.Token.Addresses = []string{Pick(d.Rand, "10.2.0.0", "10.0.255.255", "10.1.255.255", "[10.1.0.7]:2222",
			"[10.2.0.7]:2222", "db1", "2001:db8::7", "2001:db9::7")}
	}},
	{"key of another pool", isInPool, func(d *Deployment, a *Admission) {
		a.By.Key = PlainKey(Pick(d.Rand, "pool app", "pool edge", "pool 2"))
		a.By.Token = nil
	}},
	{"pool's key with an instance's token", isByPoolKey, func(d *Deployment, a *Admission) {
		a.By.Person = "web-vm"
		a.By.Token = d.Job("web-vm", "1", a.Token.Created).Token
	}},
	nameFlaw("name with a dot for the star", func(prefix, suffix string) string { return prefix + "1.evil" + suffix }),
	nameFlaw("name with nothing for the star", func(prefix, suffix string) string {
		return strings.TrimSuffix(prefix, "-") + suffix
	}),
	nameFlaw("name without the domain", func(prefix, _ string) string { return prefix + "1" }),
	{"second address", isInPool, func(d *Deployment, a *Admission) {
		a.Token.Addresses = append(a.Token.Addresses, Pick(d.Rand, "10.2.0.7", "db1"))
	}},
	{"own labels", isInPool, func(d *Deployment, a *Admission) { a.Token.Labels = randomLabels(d.Rand, 1) }},
	{"admitted earlier", isInPool, func(_ *Deployment, a *Admission) { a.Token.Admitted = a.Token.Created.Add(-hour) }},
	{"message expires before the token", isInPool, func(_ *Deployment, a *Admission) {
		a.Token.NotAfter = a.Token.Created.Add(step)
	}},
	{"token expires before the message", isInPool, func(_ *Deployment, a *Admission) {
		a.Token.Expires = a.Token.Created.Add(step)
	}},
	{"other instance", isByInstance, func(d *Deployment, a *Admission) {
		a.By.Token.set(instanceClaim, Pick[any](d.Rand, "", "2", "1/2", "1.example", 1, "zones/1/"))
	}},
	{"other workload identity", isByInstance, func(d *Deployment, a *Admission) {
		a.By = d.Job("deploy-job", "1", a.Token.Created)
		a.By.Token.set(instanceClaim, "1")
	}},
}

// SpoilAdmission gives a host's token a random flaw, and returns its name.
func (d *Deployment) SpoilAdmission(a *Admission) string {
	if Chance(d.Rand, 35) {
		return d.SpoilMessage(Message{&a.Token.Head, &a.By})
	}
	flaw := Pick(d.Rand, only(admissionFlaws, func(f admissionFlaw) bool { return f.fits(a) })...)
	flaw.apply(d, a)
	return flaw.name
}
