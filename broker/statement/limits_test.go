package statement_test

import (
	"encoding"
	"fmt"
	"strings"
	"testing"

	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// A fieldCase is a message body and a substring of the error that it must cause. want is "" if the body is valid.
type fieldCase struct {
	body statement.Body
	want string
}

func checkFieldCases(t *testing.T, cases map[string]fieldCase) {
	t.Helper()
	for name, c := range cases {
		_, err := statement.Encode(c.body)
		if c.want == "" && err == nil {
			_, err = statement.Open(sign(t, c.body, signers(c.body.Header().Kind, signtest.Ed25519("alice"))...))
		}
		if (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}

func numberedHosts(count int, domain string) (hosts []statement.HostName) {
	for i := range count {
		hosts = append(hosts, statement.HostName(fmt.Sprintf("h%04d%s", i, domain)))
	}
	return hosts
}

func numberedLabels(count, valueLength int) map[string]string {
	labels := map[string]string{}
	for i := range count {
		labels[fmt.Sprint("l", i)] = strings.Repeat("v", valueLength)
	}
	return labels
}

func TestRequestFieldLimitsAreEnforced(t *testing.T) {
	type req = statement.Request
	with := func(change func(*req)) statement.Body { return edit(request(), change) }
	code := func(code string) statement.Body { return with(func(r *req) { r.Code = code }) }
	extends := func(id string) statement.Body { return with(func(r *req) { r.Extends = id }) }
	admin := func(a statement.Admin) statement.Body {
		return with(func(r *req) {
			r.Hosts = nil
			r.Admin = a
		})
	}
	labels := func(count, length int) statement.Body {
		return with(func(r *req) {
			r.Hosts = nil
			r.Labels = numberedLabels(count, length)
		})
	}
	ofSize := func(size int) statement.Body {
		return with(func(r *req) {
			r.Hosts = numberedHosts(640, strings.Repeat(".example.test", 7)+".x")
			payload, _ := statement.Encode(*r)
			r.Reason += strings.Repeat("x", size-len(payload))
		})
	}
	checkFieldCases(t, map[string]fieldCase{
		"the most hosts":         {with(func(r *req) { r.Hosts = numberedHosts(statement.MaxHosts, "") }), ""},
		"one host more":          {with(func(r *req) { r.Hosts = numberedHosts(statement.MaxHosts+1, "") }), "1001 given"},
		"valid for an instant":   {with(func(r *req) { r.NotAfter = r.Created }), ""},
		"the shortest duration":  {with(func(r *req) { r.Duration = 1 }), ""},
		"the longest duration":   {with(func(r *req) { r.Duration = statement.MaxLifetime }), ""},
		"the largest payload":    {ofSize(statement.MaxPayload), ""},
		"one byte more":          {ofSize(statement.MaxPayload + 1), "over the limit of 65536"},
		"an extension":           {extends(grantID), ""},
		"an ID without prefix":   {extends(grantID[2:]), "extends"},
		"an ID with a slash":     {extends(grantID[:27] + "/"), "extends"},
		"a TOTP code":            {code("012345"), ""},
		"five digits":            {code("01234"), "six digits"},
		"six letters":            {code("abcdef"), "six digits"},
		"a recovery code":        {code("abcde-fgh23"), ""},
		"a longer one":           {code("abcde-fgh234"), "six digits"},
		"one without its dash":   {code("abcdexfgh23"), "six digits"},
		"one in capitals":        {code("ABCDE-FGH23"), "six digits"},
		"for an operator":        {admin(statement.Operator), ""},
		"for an auditor":         {admin(statement.Auditor), ""},
		"for a steward":          {admin("steward"), "operator or auditor"},
		"for an admin, on hosts": {with(func(r *req) { r.Admin = statement.Operator }), "without hosts"},
		"hosts and labels":       {with(func(r *req) { r.Labels = numberedLabels(1, 1) }), "cannot both"},
		"the most labels":        {labels(statement.MaxLabels, 63), ""},
		"one label more":         {labels(statement.MaxLabels+1, 1), "65 given"},
		"a longer value":         {labels(1, 64), "1 to 63"},
	})
}

func TestSSOTokenFieldLimitsAreEnforced(t *testing.T) {
	good := statement.SignIn{Issuer: "corp", Token: strings.Repeat("a", statement.MaxToken), Salt: diskID}
	with := func(change func(*statement.SignIn)) statement.Body {
		return edit(request(), func(r *statement.Request) {
			r.Person = "zoe@corp"
			r.SignIn = good
			change(&r.SignIn)
		})
	}
	type in = statement.SignIn
	checkFieldCases(t, map[string]fieldCase{
		"the longest token":       {with(func(*in) {}), ""},
		"a longer token":          {with(func(s *in) { s.Token += "a" }), "the limit is 16384"},
		"no token":                {with(func(s *in) { s.Token = "" }), "not a JWT"},
		"a token with a space":    {with(func(s *in) { s.Token = "a b" }), "not a JWT"},
		"a short salt":            {with(func(s *in) { s.Salt = "0a" }), "salt"},
		"a salt that is not hex":  {with(func(s *in) { s.Salt = diskID[1:] + "g" }), "salt"},
		"an issuer in capitals":   {with(func(s *in) { s.Issuer = "Corp" }), "issuer"},
		"an SSO user without one": {with(func(s *in) { *s = in{} }), "requires an SSO token"},
		"a read by an SSO user": {edit(bodyOfType[statement.Read](t), func(r *statement.Read) { r.Person = "zoe@corp" }),
			""},
		"on a restore": {edit(bodyOfType[statement.Restore](t), func(r *statement.Restore) { r.SignIn = good }),
			"requires a key that the policy lists"},
	})
}

func TestHostTokenFieldLimitsAreEnforced(t *testing.T) {
	type tok = statement.HostToken
	ofPool := func(change func(*tok)) statement.Body {
		k := token()
		k.Pool = "web"
		k.Labels = nil
		k.Addresses = k.Addresses[:1]
		k.Admitted = k.Created
		k.Expires = k.Created.Add(statement.MaxPoolToken)
		return edit(k, change)
	}
	signIn := statement.SignIn{Issuer: "cloud", Token: "a.b.c", Salt: diskID}
	checkFieldCases(t, map[string]fieldCase{
		"a pool's":                  {ofPool(func(*tok) {}), ""},
		"a pool's with labels":      {ofPool(func(k *tok) { k.Labels = token().Labels }), "from the policy"},
		"a pool's with 3 addresses": {ofPool(func(k *tok) { k.Addresses = token().Addresses }), "exactly one"},
		"a pool in capitals":        {ofPool(func(k *tok) { k.Pool = "Web" }), "pool"},
		"admitted in the future":    {ofPool(func(k *tok) { k.Admitted++ }), "admitted"},
		"a pool's for over a week":  {ofPool(func(k *tok) { k.Expires++ }), "expires"},
		"an operator's, dated back": {edit(token(), func(k *tok) { k.Admitted = 1 }), "only a pool's"},
		"an operator's, by SSO":     {edit(token(), func(k *tok) { k.SignIn = signIn }), "only a pool's"},
		"a key that is cut short":   {edit(token(), func(k *tok) { k.Key = k.Key[:20] }), "key"},
	})
}

func TestFieldLimitsOfDecisionsAndOtherMessagesAreEnforced(t *testing.T) {
	type (
		dec = statement.Decision
		crt = statement.Certificate
		enr = statement.Enrolment
		res = statement.Restore
	)
	d := bodyOfType[dec](t)
	c := bodyOfType[crt](t)
	e := enrolment(t)
	r := bodyOfType[res](t)
	checkFieldCases(t, map[string]fieldCase{
		"a decision by a host":       {edit(d, func(d *dec) { d.Head = hostHead(d.Kind) }), "from a user"},
		"a decision with a bad code": {edit(d, func(d *dec) { d.Code = "1" }), "six digits"},
		"a decision in two lines":    {edit(d, func(d *dec) { d.Reason = "a\nb" }), "control"},
		"a negative duration": {edit(d, func(d *dec) {
			d.Hosts = nil
			d.Duration = -1
		}), "duration"},
		"a denial with hosts": {edit(d, func(d *dec) {
			d.Verdict = statement.Deny
			d.Duration = 0
		}), "a denial"},
		"a denial with a duration": {edit(d, func(d *dec) {
			d.Verdict = statement.Deny
			d.Hosts = nil
		}), "a denial"},
		"a certificate for a host": {edit(c, func(c *crt) { c.Head = hostHead(c.Kind) }), "from a user"},
		"a host in capitals":       {edit(e, func(e *enr) { e.Host = "DB1" }), "lower-case"},
		"enrolled at the last second": {edit(e, func(e *enr) {
			e.Created = day.Add(900)
			e.NotAfter = day.Add(960)
		}), ""},
		"the last epoch":             {edit(r, func(r *res) { r.Epoch = 1 << 20 }), ""},
		"a backup of the whole log":  {edit(r, func(r *res) { r.Backup.Events = r.Size }), ""},
		"an extra that is no object": {edit(r, func(r *res) { r.Extra = "[]" }), "extra"},
	})
}

func TestDecodingRefusesInvalidValues(t *testing.T) {
	hash := deployment.String()
	longHost := strings.Repeat("a.", 126) + "a"
	for _, c := range []struct {
		into      encoding.TextUnmarshaler
		good, bad string
	}{
		{new(statement.Person), "zoe@corp", "Zoe@corp"},
		{new(statement.Person), "zoe@corp", "zoe@Corp"},
		{new(statement.Account), "alice", "%sudo"},
		{new(statement.HostName), longHost, longHost + "a"},
		{new(statement.RoleName), "root", "Root"},
		{new(statement.BrokerName), "b1", "B1"},
		{new(statement.PoolName), "web", "Web"},
		{new(statement.IssuerName), "corp", "Corp"},
		{new(statement.Key), string(phone.Key()), "ssh-ed25519 AAAA"},
		{new(statement.Hash), hash, hash + "00"},
		{new(statement.Time), "2999-12-31T23:59:59Z", "1969-12-31T23:59:59Z"},
	} {
		if err := c.into.UnmarshalText([]byte(c.good)); err != nil {
			t.Error(err)
		}
		if c.into.UnmarshalText([]byte(c.bad)) == nil {
			t.Errorf("%q is a %T", c.bad, c.into)
		}
	}
}

func TestOnlyTimesOfFourDigitYearsAreEncoded(t *testing.T) {
	const first, last statement.Time = -62135596800, 253402300799
	for at, want := range map[statement.Time]bool{first - 1: false, first: true, last: true, last + 1: false} {
		if text, err := at.MarshalText(); (err == nil) != want {
			t.Errorf("%d: %q, %v", int64(at), text, err)
		}
	}
}
