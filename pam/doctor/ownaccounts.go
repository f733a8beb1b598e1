package doctor

import (
	"context"
	"maps"
	"slices"

	"pim-ssh/pam/accounts"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/sshd"
)

func checkBindings() (found []Finding) {
	unbound := accounts.Machine.Unbound()
	for _, name := range slices.Sorted(maps.Keys(unbound)) {
		found = append(found, finding.New(finding.BindingLost, name, "nothing opens the account "+name+": "+unbound[name].Error(),
			"restore that file; or remove it and run userdel "+name+": its owner's next grant makes the account again"))
	}
	return found
}

func checkOwnLogins(ctx context.Context, p HostState) []Finding {
	if host := p.host(); host.OwnLogins {
		return host.WithServers(sshd.Find(ctx, p.Platform).Servers).VerifyOwnLogins()
	}
	return nil
}
