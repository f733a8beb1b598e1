// Package policy defines the signed document that says who may request which access, and the history of its revisions.
//
// It is trusted code. It decodes a document strictly (Parse), decides whether it is valid (Check), verifies that each
// revision follows the previous one (Chain), and answers who is a member, an approver or a steward. It relies on package
// statement to verify signatures, and on the caller of Genesis to compare the first revision's hash with a trusted one.
// It parses no YAML, never reads the clock, and opens no file or network connection itself. Package broker decides
// whether a grant is valid, policyfile reads and writes policy.yaml, and lint produces the warnings.
//
// A zero Document has no users, a zero Selector selects no host, a zero Chain has no revision, and an empty list of
// users matches nobody. But a restriction that is left out, such as the MFA, hours, networks or budget of a role, or the
// dates and hosts of an Eligibility, does not apply.
//
// Released names keep some older words. A Person is a user, a Machine is a workload identity, an Issuer is an identity
// provider, and a SignIn is an SSO login. A "version" is a version of the signed format, and a "revision" is one signed
// policy. A "listed" user or key is one that the policy itself contains, so it does not depend on SSO.
//
// Read document.go and role.go first, then payload.go, chain.go and authority.go, which show why a broker cannot change
// the policy. Then read eligibility.go, quorum.go and signin.go for who may request and approve, and check.go for what
// they can assume. To review how a host decides on access, you can skip draft.go and sort.go (which prepare a revision
// for signing), routine.go, version.go, check_usable.go and check_brokeronly.go.
//
// # Adding a field to a role
//
//  1. role.go: add it to Role, with omitzero or omitempty, and give it a row in roleFields: the version that adds it,
//     its check, and how to sort it. If Version is released, first add a format version as described below.
//  2. admin.go: if it is about hosts, refuse it in checkAdminRole. If not, allow it in
//     TestAnAdminRoleRefusesEveryFieldAboutHosts.
//  3. policyfile/rolefields.go: give it a row, from which it is read, written, diffed and explained.
//  4. Enforce it: in package broker if hosts can check it from signed bytes, else in broker/rules/fsm. A new refusal needs a
//     code in broker/protocol/refusal/codes.go, which "go test ./broker/protocol/refusal -update" then freezes.
//  5. Add it to the model in broker/brokertest/model, or say in its fields_test.go why the model ignores it.
//  6. Use it in withEveryField and in policyfile/testdata/good/every_field.yaml. If it restricts requests, add it to a
//     role that simulate/testdata/sign_in.yaml does not request, such as containers. Then run
//     "go test ./broker/policyfile -update", which rewrites every_field.json.
//  7. Describe it in policy.yaml(5).
//
// # Adding a format version
//
//  1. Raise Version. RulesFor must return an unreleased rules version for it, so raise event.Rules if that is released.
//  2. Name the first release that reads it in firstRelease (cmd/pim-ssh/policyedit), in packaging/check-downgrade.sh, and in
//     the table of versions in policy.yaml(5).
//  3. Set one of its fields in TestDevModeAcceptsNewestPolicyVersion (cmd/pim-brokerd).
package policy
