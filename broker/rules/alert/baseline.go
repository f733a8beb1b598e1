package alert

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/statement"
)

// baseline describes one user's usual behaviour.
type baseline struct {
	Hours      usualHours     // without grants for one command
	Networks   []string       `json:",omitempty"` // the most recently used networks, at most maxNetworks
	Located    int            `json:",omitzero"`  // the number of activations whose source network is known
	Denials    int            `json:",omitzero"`  // consecutive denied requests
	WrongCodes int            `json:",omitzero"`  // consecutive wrong TOTP codes
	Asked      statement.Time `json:",omitzero"`  // the time of the last request; only for directory users
	Joined     statement.Time `json:",omitzero"`  // when a revision added the user

	CommandHours usualHours `json:",omitzero"`

	Subject string          `json:",omitzero"` // the SSO subject of the last request or decision
	Blocked []statement.Key `json:",omitempty"`
}

// hoursFor returns the hours against which a request is judged. Once a user has had enough shells, their commands do
// not count for a shell, so that a nightly script does not make a shell at night look usual.
func (b *baseline) hoursFor(r *Request, enough int) usualHours {
	hours := b.Hours
	if r.CommandAs != "" || hours.total() < enough {
		for i := range 2 * 24 {
			hours[i/24][i%24] += b.CommandHours[i/24][i%24]
		}
	}
	return hours
}

const maxNetworks = 64

func (b *baseline) addNetwork(network string) {
	if network == "" {
		return
	}
	b.Located++
	others := slices.DeleteFunc(b.Networks, func(known string) bool { return known == network })
	b.Networks = append(others[len(others)/maxNetworks:], network)
}

// networkOf returns the /24 or /48 of an address, or "".
func networkOf(source string) string {
	address, err := netip.ParseAddr(source)
	if err != nil {
		return ""
	}
	bits := 48
	if address.Is4() {
		bits = 24
	}
	return netip.PrefixFrom(address, bits).Masked().String()
}

// usualHours counts a user's grants by hour of the day. Row 0 is for working days, and row 1 for weekends. The hours
// are in UTC, because brokers do not know the user's time zone. That does no harm, since a time zone would shift all
// hours equally.
type usualHours [2][24]uint32

// nearHours is the tolerance around a user's usual hours. For example, a grant in hour 9 makes the hours 7 to 11 count
// as usual.
const nearHours = 2

func slotOf(at statement.Time) (weekend, hour int) {
	if day := at.Std().Weekday(); day == time.Saturday || day == time.Sunday {
		weekend = 1
	}
	return weekend, at.Std().Hour()
}

func (u *usualHours) add(at statement.Time) {
	weekend, hour := slotOf(at)
	u[weekend][hour]++
}

// count returns the number of grants in a range of hours, which may cross midnight. For example, from=23 and hours=2
// covers 23:00 to 01:00.
func (u *usualHours) count(weekend, from, hours int) (n int) {
	for i := range hours {
		n += int(u[weekend][(from+i+24)%24])
	}
	return n
}

func (u *usualHours) total() int { return u.count(0, 0, 24) + u.count(1, 0, 24) }

func (u *usualHours) near(at statement.Time) int {
	weekend, hour := slotOf(at)
	return u.count(weekend, hour-nearHours, 2*nearHours+1)
}

// describe says in words when the user is usually active: the shortest range of hours that has 90 % of their
// activations, either on working days or at weekends, whichever has more.
func (u *usualHours) describe() string {
	weekend := 0
	days := "on working days"
	if 2*u.count(1, 0, 24) > u.total() {
		weekend = 1
		days = "at weekends"
	}
	for hours := 1; ; hours++ {
		for from := range 24 {
			if n := u.count(weekend, from, hours); 10*n >= 9*u.count(weekend, 0, 24) {
				return fmt.Sprintf("%d of %d activations were %s between %02d:00 and %02d:00 UTC", n, u.total(), days, from,
					(from+hours)%24)
			}
		}
	}
}

// roleUse is who is eligible for a role, and how they use it.
type roleUse struct {
	People     map[statement.Person]*use
	FirstRound statement.Time // when the periodic review of who is eligible first began; 0 if the role has no such review
	Reminded   statement.Time
}

// use is the history of one user's use of one role.
type use struct {
	Eligible statement.Time   `json:",omitzero"` // when the user became eligible; 0 if they are not
	Grants   int              `json:",omitzero"`
	Last     statement.Time   `json:",omitzero"` // the time of the last grant
	Approver statement.Person `json:",omitzero"` // the first approver of the last approved request
	InARow   int              `json:",omitzero"` // how many requests in a row had Approver as their first approver
	Unused   bool             `json:",omitzero"` // the unused_role alert has been raised
	// At the user's last grant, the policy did not list them as eligible, as with a member of an SSO group.
	ByGroup    bool           `json:",omitzero"`
	Answer     *answer        `json:",omitzero"`
	LastBackup statement.Time `json:",omitzero"` // when the backup job last completed a run
	Overdue    statement.Time `json:",omitzero"` // when backup_overdue was last raised

	perDay         `json:",embed"` // without grants for one command
	CommandsPerDay perDay          `json:",omitzero"`
	Commands       int             `json:",omitzero"` // how many of Grants were for one command
}

// perDay counts one kind of grant for the many_activations rule.
type perDay struct {
	OnLastDay  int `json:",omitzero"`
	BusiestDay int `json:",omitzero"` // the most grants on any day before the day of use.Last
}

func (p perDay) next() perDay { return perDay{BusiestDay: max(p.BusiestDay, p.OnLastDay)} }

func (d *Detector) role(name statement.RoleName) *roleUse {
	role := lists.GetOrAdd(d.Roles, name)
	if role.People == nil {
		role.People = map[statement.Person]*use{}
	}
	return role
}

func (d *Detector) useOf(r *Request) *use { return lists.GetOrAdd(d.role(r.Role).People, r.Person) }

// GrantsOf counts a user's grants of a role.
func (d *Detector) GrantsOf(user statement.Person, role statement.RoleName) int {
	if r := d.Roles[role]; r != nil && r.People[user] != nil {
		return r.People[user].Grants
	}
	return 0
}
