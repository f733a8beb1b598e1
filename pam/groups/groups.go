package groups

import (
	"cmp"
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/lib/filecheck"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/system"
)

// A grant adds only the user's personal account to Unix groups. It never adds an account that a role names, because
// that is shared with users who did not request the group.
//
// The account becomes a member through a file in /run/userdb. A session that starts while that file exists is tied to
// every grant that gives the group, and ends as soon as one of them ends. When the membership ends, every process that
// still has the group is killed, even outside the grant's unit (end.go).

// Membership is the groups that a grant gives to one account on this host. The zero Membership gives none.
type Membership struct {
	Account statement.Account `json:"account,omitzero"`
	UID     uint32            `json:"uid,omitzero"`
	Groups  []Group           `json:"groups,omitempty"` // sorted by name
}

// Group is a group of this host.
type Group struct {
	Name policy.UnixGroup `json:"name"`
	GID  uint32           `json:"gid"`
}

// Without returns the groups of m that are not in n.
func (m Membership) Without(n Membership) Membership {
	if m.Account != n.Account || m.UID != n.UID {
		return m
	}
	m.Groups = lists.Without(m.Groups, n.Groups...)
	return m
}

// NameService is how this machine looks up accounts and groups, and where userdb files are written. All fields are
// absolute paths.
type NameService struct {
	Getent string
	ID     string
	Switch string // /etc/nsswitch.conf
	Cache  string // nscd's socket, /run/nscd/socket; nscd would cache a membership past its end
	UserDB string // /run/userdb
}

// Memberships adds accounts to the groups of their grants, and removes them. All fields are needed.
type Memberships struct {
	RunDir   string // /run/pim-ssh
	Names    NameService
	Log      *slog.Logger
	Lookup   func(account statement.Account) (uid uint32, err error)
	IsShared func(account statement.Account) bool // whether a role on this host names the account, so that users share it
}

// query runs a tool that asks the name service. It returns system.ErrNameServiceHangs if the tool takes too long.
func query(ctx context.Context, tool string, args ...string) ([]byte, error) {
	begun := time.Now()
	out, err := system.Runner{Timeout: system.AgentTimeout}.Run(ctx, tool, args...)
	if err != nil && time.Since(begun) >= system.AgentTimeout {
		return nil, system.ErrNameServiceHangs
	}
	return out, err
}

// gid finds a group by its name.
func (n NameService) gid(ctx context.Context, group policy.UnixGroup) (uint32, error) {
	out, err := query(ctx, n.Getent, "group", string(group))
	if errors.Is(err, system.ErrNameServiceHangs) {
		return 0, fmt.Errorf("cannot look up the group %s: %w", group, err)
	}
	if err != nil {
		return 0, fmt.Errorf("no such group on this host: %s; run groupadd --system %s, or remove it from the role", group,
			group)
	}

	fields := strings.Split(strings.TrimSpace(string(out)), ":")
	if len(fields) < 3 || fields[0] != string(group) {
		return 0, fmt.Errorf("getent group %s returned %.80q, which is a different group: check /etc/group", group, out)
	}
	gid, err := strconv.ParseUint(fields[2], 10, 32)
	return uint32(gid), err
}

// groupsOf returns the groups that a new session of an account would have.
func (n NameService) groupsOf(ctx context.Context, account statement.Account) ([]uint32, error) {
	out, err := query(ctx, n.ID, "-G", "--", string(account))
	if err != nil {
		return nil, err
	}
	var gids []uint32
	for word := range strings.FieldsSeq(string(out)) {
		gid, err := strconv.ParseUint(word, 10, 32)
		if err != nil {
			return nil, fmt.Errorf("%s -G %s: %w", n.ID, account, err)
		}
		gids = append(gids, uint32(gid))
	}
	return gids, nil
}

// check verifies that files in /run/userdb can control group memberships on this host. It fails if nsswitch.conf would
// ignore them, or if nscd would keep a membership cached after its file is removed.
func (n NameService) check() error {
	if !filecheck.IsMissing(n.Cache) {
		return errors.New("nscd would cache a group membership after its grant has ended; run: systemctl disable --now nscd")
	}
	text, err := os.ReadFile(n.Switch)
	if err != nil {
		return fmt.Errorf("cannot tell whether the name service reads userdb files: %w", err)
	}
	for _, line := range system.ParseSwitch(string(text)) {
		if (line.Database == "group" || line.Database == "initgroups") && line.Index("systemd") < 0 {
			return fmt.Errorf("%s: %q does not list systemd: install nss-systemd, and change the line to: %s", n.Switch, line,
				line.WithSystemd())
		}
	}
	return nil
}

// Resolve returns those of a grant's groups that this host can give, and an error that says why it cannot give the
// others. It enforces two rules of policy itself: a group that is equivalent to root is given only if the role says
// so, and a shared account gets no group.
func (r *Memberships) Resolve(ctx context.Context, g broker.Grant) (Membership, error) {
	if len(g.Groups) == 0 {
		return Membership{}, nil
	}

	if _, err := statement.ParseAccount(string(g.Account)); err != nil || r.IsShared(g.Account) {
		return Membership{}, fmt.Errorf("%q is an account that a role shares on this host, and only a user's own "+
			"account can be added to groups",
			g.Account)
	}
	if err := r.Names.check(); err != nil {
		return Membership{}, err
	}

	uid, err := r.Lookup(g.Account)
	if errors.Is(err, system.ErrNameServiceHangs) {
		return Membership{}, err
	}
	if err != nil {
		return Membership{}, fmt.Errorf("the user %s has no account %s on this host (%w); run: useradd -m %[2]s", g.Person, g.Account, err)
	}
	if uid == 0 {
		return Membership{}, fmt.Errorf("the account %s has uid 0, so a grant cannot add it to groups", g.Account)
	}
	has, err := r.Names.groupsOf(ctx, g.Account)
	if err != nil {
		return Membership{}, err
	}

	m := Membership{Account: g.Account, UID: uid}
	var refused []error
	for _, name := range g.Groups {
		gid, err := r.resolveGroup(ctx, g, name)
		if err == nil && slices.Contains(has, gid) && !r.isGiven(g.Account, name) {
			err = fmt.Errorf("%s is already a permanent member of %s; to remove it, run: gpasswd --delete %s %s", g.Account, name, g.Account, name)
		}
		if err != nil {
			refused = append(refused, err)
			continue
		}
		m.Groups = append(m.Groups, Group{name, gid})
	}
	return m, errors.Join(refused...)
}

// resolveGroup returns the gid of one of a grant's groups. It refuses a group that is equivalent to root, such as
// docker, unless the role allows that. It also refuses another name for the gid of such a group.
func (r *Memberships) resolveGroup(ctx context.Context, g broker.Grant, name policy.UnixGroup) (uint32, error) {
	if _, err := policy.ParseUnixGroup(string(name)); err != nil {
		return 0, err
	}
	gid, err := r.Names.gid(ctx, name)
	if err != nil || g.RootEquivalent {
		return gid, err
	}

	how := policy.RootEquivalent(name)
	if gid == 0 {
		how = "its gid is 0"
	}
	for _, other := range policy.RootEquivalents() {
		if how != "" {
			break
		}
		same, err := r.Names.gid(ctx, other)
		if errors.Is(err, system.ErrNameServiceHangs) || ctx.Err() != nil {
			return 0, fmt.Errorf("cannot check whether %s is equivalent to root: %w", name, cmp.Or(ctx.Err(), err))
		}
		if err == nil && same == gid {
			how = fmt.Sprintf("it has the same gid as %s: %s", other, policy.RootEquivalent(other))
		}
	}

	if how != "" {
		return 0, fmt.Errorf("group %s is equivalent to root on this host (%s), and the role does not set "+
			"root_equivalent: remove the group from the role, or change its gid with groupmod --gid", name, how)
	}
	return gid, nil
}

// MembersDir, in the run directory, has a file ACCOUNT/GROUP/GRANT for each membership.
const MembersDir = "members"

// grantsDir returns the directory members/ACCOUNT/GROUP, which has a file for each grant that adds the account to the
// group.
//
// The existence of members/ACCOUNT makes the PAM module ask the agent about the account's sessions. That must happen
// for as long as the account is in the group. So create this directory before the file in /run/userdb, and remove it
// after that file.
func (r *Memberships) grantsDir(account statement.Account, group policy.UnixGroup) string {
	return filepath.Join(r.RunDir, MembersDir, string(account), string(group))
}

// isGiven reports whether a grant puts the account into the group already.
func (r *Memberships) isGiven(account statement.Account, group policy.UnixGroup) bool {
	_, err := os.Lstat(r.grantsDir(account, group))
	return err == nil
}

func (n NameService) userDBFile(account statement.Account, group policy.UnixGroup) string {
	return filepath.Join(n.UserDB, string(account)+":"+string(group)+".membership")
}

// FilesExist reports whether every userdb file of a membership exists as a regular file.
func (r *Memberships) FilesExist(m Membership) bool {
	return !slices.ContainsFunc(m.Groups, func(g Group) bool {
		info, err := os.Lstat(r.Names.userDBFile(m.Account, g.Name))
		return err != nil || !info.Mode().IsRegular()
	})
}

// Add puts the account into the groups, and checks that the machine lists it as a member.
func (r *Memberships) Add(ctx context.Context, stem broker.Stem, m Membership) error {
	if err := r.checkUserDBDir(); err != nil {
		return err
	}
	for _, g := range m.Groups {
		dir := r.grantsDir(m.Account, g.Name)
		if err := errors.Join(makeDir(filepath.Dir(dir)), makeDir(dir)); err != nil {
			return err
		}
		// The file is empty, so it needs no atomic write. An interrupted atomic write could leave a temporary file that
		// keeps the directory from ever being removed.
		if err := os.WriteFile(filepath.Join(dir, string(stem)), nil, 0o600); err != nil {
			return err
		}

		text, err := json.Marshal(struct {
			User  statement.Account `json:"userName"`
			Group policy.UnixGroup  `json:"groupName"`
		}{m.Account, g.Name})
		if err != nil {
			return err
		}
		if err := atomicfile.Write(r.Names.userDBFile(m.Account, g.Name), text, 0o644); err != nil {
			return err
		}
	}

	has, err := r.Names.groupsOf(ctx, m.Account)
	if err != nil {
		return err
	}
	for _, g := range m.Groups {
		if !slices.Contains(has, g.GID) {
			return fmt.Errorf("the name service ignores the userdb file that adds %s to %s: install nss-systemd 249 "+
				"or later, and check that no action in %s ends the lookup of groups before systemd", m.Account, g.Name, r.Names.Switch)
		}
	}
	return nil
}

func makeDir(path string) error {
	if err := os.MkdirAll(path, 0o755); err != nil {
		return err
	}
	return os.Chmod(path, 0o755)
}

// checkUserDBDir refuses a userdb directory that somebody other than root could write or replace.
func (r *Memberships) checkUserDBDir() error {
	err := os.Mkdir(r.Names.UserDB, 0o755)
	if err == nil {
		return os.Chmod(r.Names.UserDB, 0o755)
	}
	info, err := os.Lstat(r.Names.UserDB)
	if err != nil {
		return err
	}
	if !info.IsDir() || info.Mode().Perm()&0o022 != 0 || !isOurs(info) {
		return fmt.Errorf("%s must be a directory that only root can write: check the files in it, then run: "+
			"chown root %[1]s; chmod 755 %[1]s (if it is not a directory, rename it)", r.Names.UserDB)
	}
	return nil
}
