package configfiles

import (
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/doctor/finding"
)

// ExemptKeysDir has the files of Plan.ExemptKeyFiles, each named after its account.
const ExemptKeysDir = "/etc/ssh/pim-ssh-exempt"

// ExemptKeyFiles returns the authorized_keys of each grant-only account that has exempt keys. Other accounts keep their
// own files.
func (p Plan) ExemptKeyFiles() map[statement.Account]string {
	files := map[statement.Account]string{}
	for _, k := range p.ExemptKeys {
		if !slices.Contains(p.GrantOnly, k.Account) {
			continue
		}
		if files[k.Account] == "" {
			files[k.Account] = header
		}
		files[k.Account] += k.AuthorizedKey() + "\n"
	}
	return files
}

// authorizedKeysFile returns sshd's AuthorizedKeysFile for grant-only accounts.
func (p Plan) authorizedKeysFile() string {
	if len(p.ExemptKeyFiles()) == 0 {
		return "none"
	}
	return ExemptKeysDir + "/%u"
}

// keysOfNoPerson returns the exempt keys that belong to no person of the policy, and a finding for each other one.
func (p Plan) keysOfNoPerson() (kept []policy.ExemptKey, refused []finding.Finding) {
	for _, k := range p.ExemptKeys {
		if !slices.Contains(p.PeoplesKeys, k.Key) {
			kept = append(kept, k)
			continue
		}
		refused = append(refused, finding.New(finding.ExemptionRefused, string(k.Account)+" "+k.Key.Fingerprint(),
			"host.yaml: exempt key "+k.Key.Fingerprint()+" of "+string(k.Account)+" belongs to a user in the policy",
			"remove it from host.yaml, and give the job a key of its own"))
	}
	return kept, refused
}
